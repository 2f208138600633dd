import { RaftmqError } from '../error.ts';
import type { Change } from '../operations.ts';
import type { WatchSettings } from '../options.ts';
import { refused } from '../request.ts';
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
export class OpenWatch implements Watch<AnyItem> {
  readonly prefix: string;
  readonly state: WatchState;
  readonly ready: Promise<number>;
  readonly #since: number | null;
  readonly #taken: () => void;
  #begun: (rev: number) => void = () => {};
  #neverBegun: (reason: RaftmqError) => void = () => {};
  #items: [AnyItem, number][] = [];
  /** How many of them were taken. */
  #takenCount = 0;
  #waiting: (() => void)[] = [];
  #end: { readonly reason: unknown } | 'done' | null = null;
  /** Up to here all was taken, while the keys are not being read. */
  #rev: number | null;
  #isReading: boolean;
  #isClosed = false;
  /** Called once it has ended. */
  ended = (): void => {};

  /** @param taken called when something was: there may be room for more. */
  constructor(settings: WatchSettings, taken: () => void) {
    this.prefix = settings.key ?? settings.prefix ?? '';
    this.#since = settings.since;
    this.#taken = taken;
    this.#rev = settings.since;
    this.#isReading = settings.initial;
    this.state = new WatchState({
      ...settings,
      prefix: this.prefix,
      hand: (item, bytes) => {
        if (this.hasEnded) return;
        this.#items.push([item, bytes]);
        this.#wake();
      },
      failed: (failure) => this.fail(new RaftmqError('watch', failure)),
    });
    this.ready = new Promise((resolve, reject) => {
      this.#begun = resolve;
      this.#neverBegun = reject;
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
    const isUpToDate = this.isIdle && !this.#isReading && !this.#isClosed;
    return isUpToDate ? (this.state.known ?? this.#rev) : this.#rev;
  }

  /** It is known now where it begins, if that was not known before. */
  begin(): void {
    if (this.state.known !== null) this.#begun(this.#since ?? this.state.known);
  }

  async next(): Promise<IteratorResult<AnyItem, undefined>> {
    while (this.isIdle && !this.hasEnded) await this.#more();
    return this.#take();
  }

  close(): void {
    this.#rev = this.rev;
    this.#isClosed = true;
    const end = this.isIdle ? this.#end : null;
    this.#items = [];
    this.#takenCount = 0;
    this.#finish(end ?? 'done', refused('watch', 'CLOSED', 'the watch was closed before it began'));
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
    const told = typeof observer === 'function' ? { next: observer } : observer;
    let isOpen = true;
    const pass = async (): Promise<void> => {
      try {
        for (;;) {
          while (this.isIdle && !this.hasEnded) await this.#more();
          // at once: what comes when nobody listens any more is not taken, and `rev` stays before it
          const { done, value } = this.#take();
          if (done) return;
          told.next?.(value);
        }
      } finally {
        this.close();
      }
    };
    pass().then(
      () => isOpen && told.complete?.(),
      (reason: unknown) => {
        if (!isOpen) return;
        if (!told.error) throw reason; // nobody else would ever hear of it
        told.error(reason);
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
    this.#neverBegun(reason);
    this.#wake();
    this.ended();
  }

  #more(): Promise<void> {
    return new Promise((wake) => this.#waiting.push(wake));
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }

  /** What is next, or the end, whose reason is told once. */
  #take(): IteratorResult<AnyItem, undefined> {
    const next = this.#items[this.#takenCount];
    if (next === undefined) {
      const end = this.#end;
      this.#end = 'done';
      if (end === null || end === 'done') return DONE;
      throw end.reason;
    }
    this.#takenCount += 1;
    if (this.#takenCount * 2 >= this.#items.length) {
      this.#items.splice(0, this.#takenCount);
      this.#takenCount = 0;
    }
    const [value, bytes] = next;
    if ('reread' in value) this.#isReading = value.reread === 'begin';
    if ('ready' in value) this.#isReading = false;
    // half of what there was is nothing to go on from
    if (!this.#isReading) this.#rev = value.rev;
    this.state.taken(bytes);
    this.#taken();
    return { done: false, value };
  }
}

/** A library knows observables by a symbol, which has to be made by someone, or by a name. */
function observableNames(): readonly (string | symbol)[] {
  const { observable } = Symbol as { readonly observable?: symbol };
  return observable === undefined ? ['@@observable'] : ['@@observable', observable];
}
