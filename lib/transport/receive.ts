/** A socket that receives, or an observer of one. */
export type MessageSource<M> = { readonly closed: boolean; receive(): Promise<M> };

/**
 * The messages of `socket`, as `read` makes them; those it makes nothing of are left out. Ends when
 * the socket is closed, whatever ZeroMQ calls that: `for await` over the socket itself may throw then.
 *
 * Nothing is received before it is asked for: a consumer that does not ask makes ZeroMQ's queue
 * fill up to its high-water mark, and then TCP slow down whoever sends. For one consumer; a second
 * would be told EBUSY.
 */
export function receiveMessages<M, T>(
  socket: MessageSource<M>,
  read: (message: M) => T | null,
): AsyncIterable<T> {
  // one promise a message besides that of ZeroMQ: `async` would make three of it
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

/** ZeroMQ reads this much at a time from a connection; larger frames get memory of their own. */
const BATCH_BYTES = 8192;
/** The binding copies frames up to this size. Others between the two are views of a batch. */
const COPIED_BYTES_MAX = 128;

/**
 * `frames`, fit to be kept: together they hold on to no more than a few times their size. A frame of
 * 200 bytes that came alone holds on to the whole batch it was received in: 5000 of them took 46 MB,
 * their copies 6. Frames that came in numbers fill the batches they share, and stay where they are.
 */
export function detachFrames(frames: Buffer[]): Buffer[] {
  let shared = 0;
  for (const { length } of frames) if (isShared(length)) shared += length;
  if (shared === 0 || shared >= BATCH_BYTES / 2) return frames;
  const memory = Buffer.allocUnsafeSlow(shared);
  let at = 0;
  return frames.map((frame) => {
    if (!isShared(frame.length)) return frame;
    memory.set(frame, at);
    at += frame.length;
    return memory.subarray(at - frame.length, at);
  });
}

function isShared(length: number): boolean {
  return length > COPIED_BYTES_MAX && length <= BATCH_BYTES;
}

/** Beats that wait to be read, of all peers together. */
export const HEARTBEAT_QUEUE_MAX = 64;

/** Values that were pushed, pulled by one consumer: whoever pushes never waits. */
export class AsyncQueue<T> implements AsyncIterable<T> {
  readonly #max: number;
  readonly #items: { readonly value: T; readonly onPulled: () => void }[] = [];
  #end: { readonly reason: unknown } | null = null;
  #wake = NOOP;

  /** @param max the oldest are dropped beyond so many that wait. */
  constructor(max = Number.POSITIVE_INFINITY) {
    this.#max = max;
  }

  push(value: T, onPulled = NOOP): void {
    if (this.#end) return;
    this.#items.push({ value, onPulled });
    if (this.#items.length > this.#max) this.#items.shift();
    this.#wake();
  }

  /** Ends the iteration once what waits is pulled; with `reason`, by throwing it. */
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
