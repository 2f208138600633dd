import { Observable, type OperatorFunction } from 'rxjs';
import type { Input, Turn } from '../../lib/raft/input.ts';
import type { Millis } from '../../lib/raft/types.ts';
import type { Clock } from '../../lib/server/common/clock.ts';
import { Timer } from '../../lib/server/common/timer.ts';

/**
 * Groups inputs into turns. A turn starts before the process waits for I/O again, so it holds the
 * messages that were already waiting in a socket, and the inputs that could wait for it.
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

      const scheduleTurn = (isTick = false): void => {
        isScheduled = true;
        timer.stop();
        // A timer that was delayed fires before the sockets are read. The messages in them may show
        // that its deadline no longer applies, so they must be in the same turn.
        if (isTick) clock.defer(emitTurn);
        else clock.next(emitTurn);
      };

      const timer = new Timer(clock, scheduleTurn);
      subscriber.add(() => timer.stop());

      const emitTurn = (): void => {
        isScheduled = false;
        const inputs = queue.length <= inputsMax ? queue : queue.slice(0, inputsMax);
        queue = queue.length <= inputsMax ? [] : queue.slice(inputsMax);
        if (queue.length > 0) scheduleTurn();
        subscriber.next({ now: clock.now(), inputs });
      };

      return source.subscribe({
        next: (input) => {
          queue.push(input);
          if (isScheduled) return;
          const delayMs = maxDelayMs(input);
          if (delayMs === 0) scheduleTurn(input.kind === 'Tick');
          else if (Number.isFinite(delayMs) && !timer.isPending) timer.start(delayMs);
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => subscriber.complete(),
      });
    });
}
