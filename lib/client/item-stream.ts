import { describeValue } from '../util/describe-value.ts';

/** Receives the items of a watch or of any other `ItemStream`, like an observer of RxJS. */
export type WatchObserver<T> = {
  readonly next?: (item: T) => void;
  readonly error?: (reason: unknown) => void;
  readonly complete?: () => void;
};

/**
 * A stream with a single consumer, in one of these forms:
 *
 *     for await (const item of stream) { … }      // leaving the loop closes it
 *     stream.subscribe({ next: (item) => { … } })
 *     from(stream)                                 // RxJS
 */
export interface ItemStream<T> {
  /** Waits for the next item, or for the end of the stream. */
  next(): Promise<IteratorResult<T, undefined>>;
  /** Closes the stream and discards buffered items. It is safe to call more than once. */
  close(): void;
  /** Closes the stream. Leaving a `for await` loop calls it. */
  return(): Promise<IteratorResult<T, undefined>>;
  /** Passes each item to the observer. Unsubscribing closes the stream. */
  subscribe(observer: WatchObserver<T> | ((item: T) => void)): { unsubscribe(): void };
  /** Returns the stream itself, for `for await`. */
  [Symbol.asyncIterator](): this;
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

export const DONE = { done: true, value: undefined } as const;

/** Implements the async iterator and Observable protocols on top of a synchronous `take`. */
export abstract class PullStream<T> implements ItemStream<T> {
  #waiters: (() => void)[] = [];

  constructor() {
    // RxJS prefers the Observable protocol to an async iterator, which cannot be unsubscribed from
    // while it waits.
    for (const name of observableNames()) Object.defineProperty(this, name, { value: () => this });
  }

  /**
   * Returns the next item or the end of the stream, or null if the consumer must wait for `wake`.
   * @throws The error that ended the stream, once.
   */
  protected abstract take(): IteratorResult<T, undefined> | null;

  abstract close(): void;

  /** Makes a waiting consumer call `take` again. */
  wake(): void {
    if (this.#waiters.length > 0) for (const resume of this.#waiters.splice(0)) resume();
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    for (;;) {
      const result = this.take();
      if (result !== null) return result;
      await this.#waitForWake();
    }
  }

  async return(): Promise<IteratorResult<T, undefined>> {
    this.close();
    return DONE;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  subscribe(observer: WatchObserver<T> | ((item: T) => void)) {
    const target = typeof observer === 'function' ? { next: observer } : observer;
    if (typeof target !== 'object' || target === null || !isHandler(target.next)) {
      const expected = 'a function, or an object with the functions next, error and complete';
      throw new TypeError(`the observer must be ${expected}, found ${describeValue(observer)}`);
    }
    let isOpen = true;
    this.#forward(target).then(
      () => isOpen && target.complete?.(),
      (reason: unknown) => {
        if (!isOpen) return;
        if (!target.error) throw reason; // Otherwise the error would be lost.
        target.error(reason);
      },
    );
    return {
      unsubscribe: () => {
        isOpen = false;
        this.close();
      },
    };
  }

  async #forward(target: WatchObserver<T>): Promise<void> {
    try {
      // Take and deliver synchronously, so that the position of a watch never passes an item that
      // an unsubscribed observer missed.
      for (let result = this.take(); !result?.done; result = this.take()) {
        if (result === null) await this.#waitForWake();
        else target.next?.(result.value);
      }
    } finally {
      this.close();
    }
  }

  #waitForWake(): Promise<void> {
    return new Promise((resume) => this.#waiters.push(resume));
  }
}

function isHandler(handler: unknown): boolean {
  return handler == null || typeof handler === 'function';
}

/**
 * Returns the property keys that identify an Observable. `Symbol.observable` exists only with a
 * polyfill.
 */
function observableNames(): readonly (string | symbol)[] {
  const { observable } = Symbol as { readonly observable?: symbol };
  return observable === undefined ? ['@@observable'] : ['@@observable', observable];
}
