import { Observable, type OperatorFunction } from 'rxjs';
import { type Intake, IntakeQueue } from '../../lib/server/admission/intake-queue.ts';
import type { Clock } from '../../lib/server/common/clock.ts';
import type { ClientMessage } from '../../lib/transport/network.ts';

/** Passes client messages through an `IntakeQueue`, and emits one burst per event loop iteration. */
export function paceIntake(
  clock: Pick<Clock, 'defer'>,
): OperatorFunction<readonly ClientMessage[], Intake> {
  return (source) =>
    new Observable((subscriber) => {
      const queue = new IntakeQueue();
      const drain = (): void => {
        if (subscriber.closed) return;
        subscriber.next({ burst: queue.takeBurst(), rejected: [] });
        if (!queue.isEmpty) clock.defer(drain);
      };
      return source.subscribe({
        next: (messages) => {
          const wasEmpty = queue.isEmpty;
          subscriber.next(queue.add(messages));
          if (wasEmpty && !queue.isEmpty) clock.defer(drain);
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => subscriber.complete(),
      });
    });
}
