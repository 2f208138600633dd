import { describeException } from '../../util/describe-exception.ts';
import type { Logger } from '../../util/logger.ts';

/** A promise that knows whether a caller has awaited it or attached a callback. */
class ObservedPromise<T> extends Promise<T> {
  isObserved = false;

  // biome-ignore lint/suspicious/noThenProperty: This class is a promise.
  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isObserved = true;
    return super.then(onFulfilled, onRejected);
  }
}

/**
 * Returns a copy of `closed` whose rejection is never unhandled, which would end the application.
 * A failure is logged. If the application ignores it, its exit code becomes 1, because a program
 * that only the node kept alive would otherwise report success to its supervisor.
 */
export function containFailure(closed: Promise<void>, logger: Logger): Promise<void> {
  const contained = new ObservedPromise<void>((resolve) => resolve(closed));
  Promise.prototype.then.call(contained, null, (error: unknown) => {
    logger.error('fatal', { reason: describeException(error).reason });
    if (!contained.isObserved) process.exitCode ||= 1;
  });
  return contained;
}
