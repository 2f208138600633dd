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
 * Changes as they happen: every one once, in the order of their revs and none left out, whatever becomes of nodes and
 * connections. For one reader, who uses either of
 *
 *     for await (const { rev, key, value } of watch) { … }      // leaving the loop ends it
 *     watch.subscribe({ next: ({ rev, key, value }) => { … } })
 *     from(watch)                                                // RxJS
 *
 * It waits for a reader that is slow, and for a majority of nodes.
 */
export interface Watch<T extends AnyItem = Change> {
  /** Resolves with the rev after which the watch begins: all that is written from then on will be handed over. */
  readonly ready: Promise<number>;
  /** Where to go on later (`since`): everything up to here was taken. Null until the watch is ready. */
  readonly rev: number | null;
  /** True while nothing waits to be taken: all that has happened so far was handed over. */
  readonly isIdle: boolean;
  next(): Promise<IteratorResult<T, undefined>>;
  /** Ends the watch; what was not taken is dropped. More than once is fine. */
  close(): void;
  return(): Promise<IteratorResult<T, undefined>>;
  /** Hands every item to `next` as it comes. Unsubscribing ends the watch. */
  subscribe(observer: WatchObserver<T> | ((item: T) => void)): { unsubscribe(): void };
  [Symbol.asyncIterator](): this;
  [Symbol.asyncDispose](): Promise<void>;
}

const DONE = { done: true, value: undefined } as const;

/** A watch with what its client has to know: what waits to be taken, and where it would have to go on later. */
export class ActiveWatch implements Watch<AnyItem> {
  readonly prefix: string;
  readonly state: WatchState;
  readonly ready: Promise<number>;
  readonly #since: number | null;
  readonly #onConsumed: () => void;
  #resolveReady: (rev: number) => void = () => {};
  #rejectReady: (reason: RaftmqError) => void = () => {};
  #items: [AnyItem, number][] = [];
  /** How many of them were taken. */
  #consumedCount = 0;
  #waiters: (() => void)[] = [];
  #end: { readonly reason: unknown } | 'done' | null = null;
  /** Up to here all was taken, while the keys are not being read. */
  #rev: number | null;
  #isScanning: boolean;
  #isClosed = false;
  /** Called once it has ended. */
  onEnded = (): void => {};

  /** @param taken called when something was: there may be room for more. */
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
      onFailure: (failure) => this.fail(new RaftmqError('watch', failure)),
    });
    this.ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    this.ready.catch(() => {}); // whoever reads the watch is told as well
    // for RxJS: before it tries an async iterator, which cannot be unsubscribed from while it waits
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

  /** It is known now where it begins, if that was not known before. */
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
      clientError('watch', 'CLOSED', 'the watch was closed before it began'),
    );
  }

  /** Ends with an error, once all that waits was taken. */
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
          // at once: what comes when nobody listens any more is not taken, and `rev` stays before it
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
        if (!target.error) throw reason; // nobody else would ever hear of it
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

  /** What is next, or the end, whose reason is told once. */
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
    // half of what there was is nothing to go on from
    if (!this.#isScanning) this.#rev = value.rev;
    this.state.onConsumed(bytes);
    this.#onConsumed();
    return { done: false, value };
  }
}

/** A library knows observables by a symbol, which has to be made by someone, or by a name. */
function observableNames(): readonly (string | symbol)[] {
  const { observable } = Symbol as { readonly observable?: symbol };
  return observable === undefined ? ['@@observable'] : ['@@observable', observable];
}
