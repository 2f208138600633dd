import { RaftmqError } from '../error.ts';
import type { Change } from '../operations.ts';
import type { WatchSettings } from '../options.ts';
import { clientError } from '../request.ts';
import type { AnyItem } from './items.ts';
import { WatchState } from './watch-state.ts';

export type WatchObserver<T> = {
  readonly next?: (item: T) => void;
  readonly error?: (reason: unknown) => void;
  readonly complete?: () => void;
};

/**
 * A stream of changes in revision order, without gaps or duplicates, even across node and
 * connection failures. It supports a single consumer, in one of these forms:
 *
 *     for await (const { rev, key, value } of watch) { … }      // leaving the loop closes it
 *     watch.subscribe({ next: ({ rev, key, value }) => { … } })
 *     from(watch)                                                // RxJS
 *
 * The watch pauses while the consumer is slow or the cluster has no quorum.
 */
export interface Watch<T extends AnyItem = Change> {
  /**
   * Resolves with the revision after which the watch starts. Every later write will be delivered.
   */
  readonly ready: Promise<number>;
  /**
   * The revision up to which all changes have been consumed. Pass it as `since` to resume. It is
   * null until the starting revision is known.
   */
  readonly rev: number | null;
  /** True while no items are buffered. */
  readonly isIdle: boolean;
  next(): Promise<IteratorResult<T, undefined>>;
  /** Closes the watch and discards buffered items. It is safe to call more than once. */
  close(): void;
  return(): Promise<IteratorResult<T, undefined>>;
  /** Passes each item to the observer. Unsubscribing closes the watch. */
  subscribe(observer: WatchObserver<T> | ((item: T) => void)): { unsubscribe(): void };
  [Symbol.asyncIterator](): this;
  [Symbol.asyncDispose](): Promise<void>;
}

const DONE = { done: true, value: undefined } as const;

/** Implements `Watch`. It buffers items for the consumer and tracks the revision to resume from. */
export class ActiveWatch implements Watch<AnyItem> {
  readonly prefix: string;
  readonly state: WatchState;
  readonly ready: Promise<number>;
  readonly #since: number | null;
  readonly #onConsumed: () => void;
  #resolveReady: (rev: number) => void = () => {};
  #rejectReady: (reason: RaftmqError) => void = () => {};
  #items: [item: AnyItem, bytes: number][] = [];
  /** The number of items at the start of `#items` that have been consumed. */
  #consumedCount = 0;
  #waiters: (() => void)[] = [];
  /** How the watch ended: with an error or normally. Null while it is open. */
  #end: { readonly reason: unknown } | 'done' | null = null;
  /** The last consumed revision. It does not advance during a key scan. */
  #rev: number | null;
  #isScanning: boolean;
  #isClosed = false;
  onEnded = (): void => {};

  /**
   * @param onConsumed Called after an item is consumed, because the buffer may have capacity again.
   */
  constructor(settings: WatchSettings, onConsumed: () => void) {
    this.prefix = settings.key ?? settings.prefix ?? '';
    this.#since = settings.since;
    this.#onConsumed = onConsumed;
    this.#rev = settings.since;
    this.#isScanning = settings.initial;
    this.state = new WatchState({
      ...settings,
      prefix: this.prefix,
      deliver: (item, bytes) => {
        if (this.hasEnded) return;
        this.#items.push([item, bytes]);
        this.#wake();
      },
      onFailure: (errorReply) => this.fail(new RaftmqError('watch', errorReply)),
    });
    this.ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    this.ready.catch(() => {}); // The consumer also receives the error.
    // RxJS prefers the Observable protocol to an async iterator, which cannot be unsubscribed from
    // while it waits.
    for (const name of observableNames()) Object.defineProperty(this, name, { value: () => this });
  }

  get isIdle(): boolean {
    return this.#items.length === 0;
  }

  get hasEnded(): boolean {
    return this.#end !== null;
  }

  get rev(): number | null {
    const isUpToDate = this.isIdle && !this.#isScanning && !this.#isClosed;
    return isUpToDate ? (this.state.deliveredRev ?? this.#rev) : this.#rev;
  }

  resolveReadyIfKnown(): void {
    if (this.state.deliveredRev !== null)
      this.#resolveReady(this.#since ?? this.state.deliveredRev);
  }

  async next(): Promise<IteratorResult<AnyItem, undefined>> {
    while (this.isIdle && !this.hasEnded) await this.#waitForItem();
    return this.#dequeue();
  }

  close(): void {
    this.#rev = this.rev;
    this.#isClosed = true;
    const end = this.isIdle ? this.#end : null;
    this.#items = [];
    this.#consumedCount = 0;
    this.#finish(
      end ?? 'done',
      clientError('watch', 'CLOSED', 'the watch was closed before it was ready'),
    );
  }

  /** Ends the watch with an error, which the consumer receives after the buffered items. */
  fail(reason: RaftmqError): void {
    if (!this.hasEnded) this.#finish({ reason }, reason);
  }

  async return(): Promise<IteratorResult<AnyItem, undefined>> {
    this.close();
    return DONE;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  subscribe(observer: WatchObserver<AnyItem> | ((item: AnyItem) => void)) {
    const target = typeof observer === 'function' ? { next: observer } : observer;
    let isOpen = true;
    const forward = async (): Promise<void> => {
      try {
        for (;;) {
          while (this.isIdle && !this.hasEnded) await this.#waitForItem();
          // Dequeue and deliver synchronously, so that `rev` never passes an item that an
          // unsubscribed observer missed.
          const { done, value } = this.#dequeue();
          if (done) return;
          target.next?.(value);
        }
      } finally {
        this.close();
      }
    };
    forward().then(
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

  #finish(end: 'done' | { readonly reason: unknown }, reason: RaftmqError): void {
    this.#end = end;
    this.#rejectReady(reason);
    this.#wake();
    this.onEnded();
  }

  #waitForItem(): Promise<void> {
    return new Promise((wake) => this.#waiters.push(wake));
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /** Returns the next item or the end of the watch. An error is thrown only once. */
  #dequeue(): IteratorResult<AnyItem, undefined> {
    const next = this.#items[this.#consumedCount];
    if (next === undefined) {
      const end = this.#end;
      this.#end = 'done';
      if (end === null || end === 'done') return DONE;
      throw end.reason;
    }
    this.#consumedCount += 1;
    if (this.#consumedCount * 2 >= this.#items.length) {
      this.#items.splice(0, this.#consumedCount);
      this.#consumedCount = 0;
    }
    const [value, bytes] = next;
    if ('reread' in value) this.#isScanning = value.reread === 'begin';
    if ('ready' in value) this.#isScanning = false;
    // A partial key scan is not a valid point to resume from.
    if (!this.#isScanning) this.#rev = value.rev;
    this.state.onConsumed(bytes);
    this.#onConsumed();
    return { done: false, value };
  }
}

/**
 * Returns the property keys that identify an Observable. `Symbol.observable` exists only with a
 * polyfill.
 */
function observableNames(): readonly (string | symbol)[] {
  const { observable } = Symbol as { readonly observable?: symbol };
  return observable === undefined ? ['@@observable'] : ['@@observable', observable];
}
