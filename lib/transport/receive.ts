/** A socket that receives messages, or the observer of a socket's events. */
export type MessageSource<M> = {
  readonly closed: boolean;
  receive(): Promise<M>;
};

/**
 * Iterates over the messages of `socket`, converted by `read`, and skips those for which it returns
 * null. The iteration ends without an error when the socket closes, whereas iterating over the
 * socket itself may throw.
 *
 * Messages are received only on demand. If the consumer stalls, ZeroMQ's queue fills to its
 * high-water mark and TCP slows the sender. Only one consumer is allowed; a second would get EBUSY.
 */
export function receiveMessages<M, T>(
  socket: MessageSource<M>,
  read: (message: M) => T | null,
): AsyncIterable<T> {
  // This creates one extra promise per message, where an async function would create three.
  const next = (): Promise<IteratorResult<T>> => {
    try {
      return socket.receive().then(readNext, onError);
    } catch (reason) {
      return Promise.reject(reason).catch(onError);
    }
  };
  const readNext = (message: M): IteratorResult<T> | Promise<IteratorResult<T>> => {
    const value = read(message);
    return value === null ? next() : { done: false, value };
  };
  const onError = (reason: unknown): IteratorResult<T> => {
    if (socket.closed) return DONE;
    throw reason;
  };
  return { [Symbol.asyncIterator]: () => ({ next }) };
}

const DONE: IteratorReturnResult<undefined> = { done: true, value: undefined };

/** The maximum number of unread heartbeats, from all peers together. */
export const HEARTBEAT_QUEUE_MAX = 64;

/** An async queue with one consumer, whose producer never waits. */
export class AsyncQueue<T> implements AsyncIterable<T> {
  readonly #capacity: number;
  readonly #items: { readonly value: T; readonly onPulled: () => void }[] = [];
  #end: { readonly reason: unknown } | null = null;
  #wake = NOOP;

  /** @param capacity the maximum number of items. A full queue drops its oldest item. */
  constructor(capacity = Number.POSITIVE_INFINITY) {
    this.#capacity = capacity;
  }

  /** @param onPulled called when the consumer takes the item, but not if the item is dropped. */
  push(value: T, onPulled = NOOP): void {
    if (this.#end) return;
    this.#items.push({ value, onPulled });
    if (this.#items.length > this.#capacity) this.#items.shift();
    this.#wake();
  }

  /** Ends the iteration after the queued items. If `reason` is given, the iterator throws it. */
  end(reason?: unknown): void {
    this.#end ??= { reason };
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    for (;;) {
      for (let next = this.#items.shift(); next; next = this.#items.shift()) {
        next.onPulled();
        yield next.value;
      }
      if (this.#end?.reason !== undefined) throw this.#end.reason;
      if (this.#end) return;
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    }
  }
}

const NOOP = (): void => {};
