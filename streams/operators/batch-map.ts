import { Observable, type OperatorFunction } from 'rxjs';
import { countWithin } from '../../lib/util/count-within.ts';
import { InvariantViolation } from '../../lib/util/errors.ts';

/** Values that are too heavy for one batch make several. */
export type BatchLimit<T> = {
  readonly weightOf: (value: T) => number;
  readonly weightMax: number;
};

/**
 * `concatMap` for work that gets cheaper in bulk: whatever arrives while one batch is in flight
 * travels together in the next, as far as its weight allows. One batch at a time, in order, nothing dropped.
 *
 * @param work done on return, or when the promise it returns resolves; a throw or a rejection ends
 *   the stream with that error.
 * @param pendingMax most values allowed to wait. Reaching it is a bug upstream: whoever feeds this
 *   operator must slow down first.
 */
export function batchMap<T, R>(
  work: (batch: readonly T[]) => Promise<R> | R,
  pendingMax: number,
  { weightOf, weightMax }: BatchLimit<T> = { weightOf: () => 0, weightMax: 0 },
): OperatorFunction<T, R> {
  return (source) =>
    new Observable((subscriber) => {
      const pending: T[] = [];
      let isBusy = false;
      let hasEnded = false;

      const fail = (reason: unknown): void => subscriber.error(reason);

      const finish = (result: R): void => {
        isBusy = false;
        subscriber.next(result);
        pump();
      };

      const pump = (): void => {
        // Whoever has left wants no more work done: what it works on may be closed by now.
        if (isBusy || subscriber.closed) return;
        if (pending.length === 0) {
          if (hasEnded) subscriber.complete();
          return;
        }
        const batch = pending.splice(0, countWithin(pending, weightOf, weightMax));
        isBusy = true;
        try {
          const result = work(batch);
          if (result instanceof Promise) result.then(finish, fail);
          else finish(result);
        } catch (reason) {
          // An operator hands its errors down the stream, where they end the node.
          fail(reason);
        }
      };

      return source.subscribe({
        next: (value) => {
          if (pending.length === pendingMax) {
            fail(new InvariantViolation('batchMap: the source outran its limit'));
            return;
          }
          pending.push(value);
          pump();
        },
        error: fail,
        complete: () => {
          hasEnded = true;
          pump();
        },
      });
    });
}
