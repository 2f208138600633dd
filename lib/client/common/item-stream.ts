import { describeValue } from '../../util/describe-value.ts';
import { emitWarning } from './warning.ts';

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
  /** Closes the stream, and rejects with `reason`. */
  throw(reason?: unknown): Promise<IteratorResult<T, undefined>>;
  /**
   * Passes each item to the observer. Unsubscribing the last observer closes the stream. If `next`
   * throws, the observer ends with a call of its `error`. Without one, the exception becomes an
   * unhandled rejection, and later items still arrive.
   */
  subscribe(observer: WatchObserver<T> | ((item: T) => void)): { unsubscribe(): void };
  /** Returns the stream itself, for `for await`. */
  [Symbol.asyncIterator](): this;
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

type Listener<T> = { readonly observer: WatchObserver<T>; isOpen: boolean };

export const DONE = { done: true, value: undefined } as const;

/** Implements the async iterator and Observable protocols on top of a synchronous `take`. */
export abstract class PullStream<T> implements ItemStream<T> {
  /** Whether an item goes only to the first observer, because it must not be handled twice. */
  protected readonly isExclusive: boolean = false;
  /** All waiting calls share one promise. */
  #woken: PromiseWithResolvers<void> | null = null;
  #listeners: readonly Listener<T>[] = [];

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
    this.#woken?.resolve();
    this.#woken = null;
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

  async throw(reason?: unknown): Promise<IteratorResult<T, undefined>> {
    this.close();
    throw reason;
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
    const listener = { observer: target, isOpen: true };
    this.#listeners = this.#listeners.concat(listener);
    if (this.#listeners.length === 1) {
      this.#forward().then(
        () => this.#endListeners((it) => it.complete?.()),
        (reason: unknown) => this.#endListeners((it) => reportEnd(it, reason)),
      );
    }
    return { unsubscribe: () => this.#removeListener(listener) };
  }

  #removeListener(listener: Listener<T>): void {
    listener.isOpen = false;
    this.#listeners = this.#listeners.filter((it) => it !== listener);
    if (this.#listeners.length === 0) this.close();
  }

  #endListeners(notify: (observer: WatchObserver<T>) => void): void {
    const listeners = this.#listeners;
    this.#listeners = [];
    for (const { observer, isOpen } of listeners) {
      try {
        if (isOpen) notify(observer);
      } catch (reason) {
        void Promise.reject(reason);
      }
    }
  }

  #emit(item: T): void {
    for (const listener of this.#listeners) {
      const { observer, isOpen } = listener;
      try {
        if (isOpen) observer.next?.(item);
      } catch (reason) {
        const rejection = Promise.reject(reason);
        if (observer.error) {
          this.#removeListener(listener);
          void rejection.catch(() => observer.error?.(reason));
        }
      }
      if (this.isExclusive) return;
    }
  }

  async #forward(): Promise<void> {
    try {
      // Take and deliver synchronously, so that the position of a watch never passes an item that
      // an unsubscribed observer missed.
      for (let result = this.take(); !result?.done; result = this.take()) {
        if (result === null) await this.#waitForWake();
        else this.#emit(result.value);
      }
    } finally {
      this.close();
    }
  }

  #waitForWake(): Promise<void> {
    this.#woken ??= Promise.withResolvers();
    return this.#woken.promise;
  }
}

/** @throws The reason, if the observer has no handler for it. Otherwise it would be lost. */
function reportEnd<T>(observer: WatchObserver<T>, reason: unknown): void {
  if (observer.error) return observer.error(reason);
  const cause = reason instanceof Error ? reason.message : describeValue(reason);
  emitWarning(
    `a subscription has ended: ${cause}; pass { next, error } to subscribe to handle that`,
  );
  throw reason;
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
