import { Observable, type OperatorFunction } from 'rxjs';
import { countWithin } from '../../lib/util/count-within.ts';
import { InvariantViolation } from '../../lib/util/errors.ts';

/** Limits the total weight of a batch. A value that exceeds the limit gets its own batch. */
export type BatchLimit<T> = {
  readonly weightOf: (value: T) => number;
  readonly weightMax: number;
};

/**
 * Like `concatMap`, for work that is cheaper in bulk. The values that arrive while one batch is in
 * progress form the next batch. Batches run one at a time and in order, and no value is dropped.
 *
 * @param work processes a batch, synchronously or asynchronously. An error fails the stream.
 * @param pendingMax the maximum number of waiting values. Exceeding it fails the stream, because it
 * means that the source lacks backpressure.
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
      let isSourceComplete = false;

      const fail = (reason: unknown): void => subscriber.error(reason);

      const finish = (result: R): void => {
        isBusy = false;
        subscriber.next(result);
        startNextBatch();
      };

      const startNextBatch = (): void => {
        // Start no work after unsubscription, because its resources may already be closed.
        if (isBusy || subscriber.closed) return;
        if (pending.length === 0) {
          if (isSourceComplete) subscriber.complete();
          return;
        }
        const batch = pending.splice(0, countWithin(pending, weightOf, weightMax));
        isBusy = true;
        try {
          const result = work(batch);
          if (result instanceof Promise) result.then(finish, fail);
          else finish(result);
        } catch (reason) {
          // Pass the error downstream, where it stops the node.
          fail(reason);
        }
      };

      return source.subscribe({
        next: (value) => {
          if (pending.length === pendingMax) {
            fail(new InvariantViolation(`batchMap: more than ${pendingMax} values are waiting`));
            return;
          }
          pending.push(value);
          startNextBatch();
        },
        error: fail,
        complete: () => {
          isSourceComplete = true;
          startNextBatch();
        },
      });
    });
}
