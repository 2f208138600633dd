import { Observable, type OperatorFunction } from 'rxjs';
import type { Clock } from '../../lib/server/common/clock.ts';

/**
 * Groups the messages that are already waiting in a socket, and emits them before the process waits
 * for more. A single message is not delayed, and the groups grow with the load. `fromSocket` limits
 * their size.
 */
export function bufferBurst<T>(clock: Pick<Clock, 'next'>): OperatorFunction<T, readonly T[]> {
  return (source) =>
    new Observable((subscriber) => {
      let burst: T[] = [];
      const emit = (): void => {
        const values = burst;
        burst = [];
        if (values.length > 0) subscriber.next(values);
      };
      return source.subscribe({
        next: (value) => {
          if (burst.push(value) === 1) clock.next(emit);
        },
        error: (reason: unknown) => subscriber.error(reason),
        complete: () => {
          emit();
          subscriber.complete();
        },
      });
    });
}
