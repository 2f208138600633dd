import { Observable, type OperatorFunction } from 'rxjs';
import type { Input, Turn } from '../../lib/raft/input.ts';
import type { Clock } from '../../lib/server/context.ts';

/** While fewer inputs than this join the one that a turn is for, on average, there is no load. */
const COMPANY_MAX = 0.5;
/** Weight of the past in that average. */
const TURNS_AVERAGED = 16;
/** What comes so soon after a turn may have come together with what that was for. */
const COMPANY_MS = 0.05;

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
export function takeTurns(
  clock: Clock,
  inputsMax: number,
  isUrgent: (input: Input) => boolean = () => true,
): OperatorFunction<Input, Turn> {
  return (source) =>
    new Observable((subscriber) => {
      let waiting: Input[] = [];
      let isDue = false;
      let joined = 0;
      let company = 1;
      let restsSince = Number.NEGATIVE_INFINITY;

      const setOut = (): void => {
        isDue = true;
        if (company > COMPANY_MAX || clock.now() - restsSince < COMPANY_MS) clock.defer(turn);
        else clock.next(turn);
      };

      const turn = (): void => {
        isDue = false;
        company += (joined - company) / TURNS_AVERAGED;
        joined = 0;
        restsSince = Number.POSITIVE_INFINITY;
        const inputs = waiting.length <= inputsMax ? waiting : waiting.slice(0, inputsMax);
        waiting = waiting.length <= inputsMax ? [] : waiting.slice(inputsMax);
        if (waiting.length > 0) setOut();
        subscriber.next({ now: clock.now(), inputs });
        restsSince = clock.now();
      };

      return source.subscribe({
        next: (input) => {
          waiting.push(input);
          if (isDue) joined += 1;
          else if (isUrgent(input)) setOut();
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => subscriber.complete(),
      });
    });
}
