import { Observable, type OperatorFunction } from 'rxjs';
import type { Input, Turn } from '../../lib/raft/input.ts';
import type { Clock } from '../../lib/server/context.ts';

/** While fewer inputs than this join the one that a turn is for, on average, there is no load. */
const LOAD_THRESHOLD = 0.5;
/** Weight of the past in that average. */
const TURNS_AVERAGED = 16;
/** What comes so soon after a turn may have come together with what that was for. */
const BURST_GAP_MS = 0.05;

/**
 * The node's mailbox: gathers the inputs of one trip round the event loop into a turn. While each
 * comes alone it has its turn at once: then somebody waits for just that.
 *
 * Because a turn is only ever handed over by the clock, an effect may feed an input back at any
 * moment, even from inside a turn, and it waits its turn like any other. RxJS alone would run it
 * depth first, so other subscribers would see the consequence before the cause.
 *
 * @param inputsMax most inputs in one turn; the rest keep their place for the next.
 * @param isUrgent false for what may wait for an input that is.
 */
export function batchInputs(
  clock: Clock,
  inputsMax: number,
  isUrgent: (input: Input) => boolean = () => true,
): OperatorFunction<Input, Turn> {
  return (source) =>
    new Observable((subscriber) => {
      let queue: Input[] = [];
      let isScheduled = false;
      let extraInputs = 0;
      let averageExtraInputs = 1;
      let idleSince = Number.NEGATIVE_INFINITY;

      const scheduleTurn = (): void => {
        isScheduled = true;
        if (averageExtraInputs > LOAD_THRESHOLD || clock.now() - idleSince < BURST_GAP_MS)
          clock.defer(emitTurn);
        else clock.next(emitTurn);
      };

      const emitTurn = (): void => {
        isScheduled = false;
        averageExtraInputs += (extraInputs - averageExtraInputs) / TURNS_AVERAGED;
        extraInputs = 0;
        idleSince = Number.POSITIVE_INFINITY;
        const inputs = queue.length <= inputsMax ? queue : queue.slice(0, inputsMax);
        queue = queue.length <= inputsMax ? [] : queue.slice(inputsMax);
        if (queue.length > 0) scheduleTurn();
        subscriber.next({ now: clock.now(), inputs });
        idleSince = clock.now();
      };

      return source.subscribe({
        next: (input) => {
          queue.push(input);
          if (isScheduled) extraInputs += 1;
          else if (isUrgent(input)) scheduleTurn();
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => subscriber.complete(),
      });
    });
}
