import { Observable, type OperatorFunction } from 'rxjs';
import type { Input, Turn } from '../../lib/raft/input.ts';
import type { Millis } from '../../lib/raft/types.ts';
import type { Clock } from '../../lib/server/context.ts';
import { Timer } from '../../lib/server/timer.ts';

/**
 * The node is under load if, on average, more than this many inputs arrive while a turn is already
 * scheduled.
 */
const LOAD_THRESHOLD = 0.5;
/** The number of turns in the moving average that is compared with `LOAD_THRESHOLD`. */
const TURNS_AVERAGED = 16;
/** An input that arrives this soon after a turn is probably part of a burst. */
const BURST_GAP_MS = 0.05;

/**
 * Groups inputs into turns. Under load, a turn holds all inputs of one event loop iteration. When
 * inputs arrive one at a time, each gets its turn before any further I/O, which minimizes latency.
 *
 * Turns are always emitted asynchronously, so a stage can feed an input back at any time, even
 * during a turn. With synchronous delivery, RxJS would process that input depth first, and later
 * subscribers would see the effect before its cause.
 *
 * @param inputsMax the maximum number of inputs per turn. The rest stay queued, in order.
 * @param maxDelayMs returns how long an input can wait for another one to start a turn.
 */
export function batchInputs(
  clock: Clock,
  inputsMax: number,
  maxDelayMs: (input: Input) => Millis = () => 0,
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
        timer.stop();
        if (averageExtraInputs > LOAD_THRESHOLD || clock.now() - idleSince < BURST_GAP_MS)
          clock.defer(emitTurn);
        else clock.next(emitTurn);
      };

      const timer = new Timer(clock, scheduleTurn);
      subscriber.add(() => timer.stop());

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
          if (isScheduled) {
            extraInputs += 1;
            return;
          }
          const delayMs = maxDelayMs(input);
          if (delayMs === 0) scheduleTurn();
          else if (Number.isFinite(delayMs) && !timer.isPending) timer.start(delayMs);
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => subscriber.complete(),
      });
    });
}
