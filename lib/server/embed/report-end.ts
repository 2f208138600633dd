import { describeException } from '../../util/describe-exception.ts';
import type { Logger } from '../../util/logger.ts';
import { exitUnlessNoticed, raiseUnhandled } from '../../util/unhandled.ts';
import type { EmbeddedNode } from './embedded-node.ts';

/** A promise that knows whether a caller has awaited it or attached a callback. */
class ObservedPromise<T> extends Promise<T> {
  isObserved = false;

  /** Returns a copy of `source` whose rejection never counts as unhandled. */
  static copy<T>(source: Promise<T>): ObservedPromise<T> {
    const copy = new ObservedPromise<T>((resolve) => resolve(source));
    Promise.prototype.then.call(copy, null, () => {});
    return copy;
  }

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
 * Returns the node for the application, and ends its process if the node ends without its knowledge.
 * The application knows if it uses `closed`, is waiting for `ready`, or has asked for the end.
 */
export function reportEnd<Node extends EmbeddedNode>(node: Node, logger: Logger): Node {
  const [ready, closed] = [ObservedPromise.copy(node.ready), ObservedPromise.copy(node.closed)];
  let wasReady = false;
  let hasFailed = false;
  /** The calls of `stop` and `leave`, without those that have left the node running. */
  let requests = 0;
  const request = (call: Promise<void>): Promise<void> => {
    requests += 1;
    return call.catch((error: unknown) => {
      if (!hasFailed) requests -= 1;
      throw error;
    });
  };
  const isNoticed = (): boolean =>
    closed.isObserved || (ready.isObserved && !wasReady) || requests > 0;
  const onRemoved = (): void => {
    const message = `node ${node.id} was removed from its cluster, so its client is closed; use node.closed to keep running without it`;
    // A removal is no failure, so a process that has nothing else to do exits normally before then.
    if (!isNoticed()) exitUnlessNoticed(new Error(message), isNoticed);
  };
  const onFailed = (error: unknown): void => {
    logger.error('fatal', { reason: describeException(error).reason });
    hasFailed = true;
    if (!isNoticed()) raiseUnhandled(error, isNoticed);
  };
  node.closed.then(onRemoved, onFailed);
  node.ready.then(
    () => {
      wasReady = true;
    },
    () => {},
  );
  const stop = (...args: Parameters<EmbeddedNode['stop']>): Promise<void> =>
    request(node.stop(...args));
  const leave = (): Promise<void> => request(node.leave());
  return { ...node, ready, closed, stop, leave, [Symbol.asyncDispose]: stop };
}
