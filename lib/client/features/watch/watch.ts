import { keySelector, type Selector } from '../../../protocol/selectors.ts';
import { RaftmqError } from '../../common/error.ts';
import { DONE, type ItemStream, PullStream } from '../../common/item-stream.ts';
import type { Change } from '../../common/operations.ts';
import type { WatchSettings } from '../../common/options.ts';
import { clientError } from '../../common/request.ts';
import type { AnyItem, Ready, WatchItem } from './items.ts';
import { WatchState } from './watch-state.ts';

/**
 * A stream of changes in revision order, without gaps or duplicates, even across node and
 * connection failures. It supports a single consumer, in one of these forms:
 *
 *     for await (const { rev, key, value } of watch) { … }      // leaving the loop closes it
 *     for await (const changes of watch.batches()) { … }
 *     watch.subscribe({ next: ({ rev, key, value }) => { … } })
 *     from(watch)                                                // RxJS
 *
 * The watch pauses while the consumer is slow or the cluster has no quorum.
 */
export interface Watch<T extends WatchItem | Ready = Change> extends ItemStream<T> {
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
  /**
   * Returns the same items as arrays, which never split a transaction, a range delete or the expiry
   * of a lease. The initial keys and a reread each arrive as one array. After each array, the items
   * so far describe the keys exactly as they were at one revision. Closing the result closes the
   * watch.
   */
  batches(): ItemStream<T[]>;
}

type BufferedItem = {
  readonly item: AnyItem;
  readonly bytes: number;
  /** Whether a batch ends with this item. That may become known only after it is buffered. */
  endsBatch: boolean;
};

/** Implements `Watch`. It buffers items for the consumer and tracks the revision to resume from. */
export class ActiveWatch extends PullStream<AnyItem> implements Watch<AnyItem> {
  readonly prefix: string;
  readonly selector: Selector;
  readonly state: WatchState;
  readonly #ready = Promise.withResolvers<number>();
  readonly ready: Promise<number> = this.#ready.promise;
  readonly #since: number | null;
  readonly #onConsumed: () => void;
  #items: BufferedItem[] = [];
  /** The number of items at the start of `#items` that have been consumed. */
  #consumedCount = 0;
  /** How the watch ended: with an error or normally. Null while it is open. */
  #end: { readonly reason: unknown } | 'done' | null = null;
  /** The last consumed revision. It does not advance during a key scan. */
  #rev: number | null;
  #isScanning: boolean;
  #isClosed = false;
  #batches: BatchStream | null = null;
  /**
   * The batch being collected, and the revision before it. Its items have left the buffer, so a
   * batch can be larger than `bufferBytes`.
   */
  #batch: { items: AnyItem[]; readonly afterRev: number | null } | null = null;
  /** Whether a batch ends with the last item that left the buffer. */
  #isBatchComplete = false;
  onEnded = (): void => {};

  /**
   * @param onConsumed Called after an item is consumed, because the buffer may have capacity again.
   */
  constructor(settings: WatchSettings, onConsumed: () => void) {
    super();
    this.prefix = settings.key ?? settings.prefix ?? '';
    this.selector = settings.key === null ? this.prefix : keySelector(settings.key);
    this.#since = settings.since;
    this.#onConsumed = onConsumed;
    this.#rev = settings.since;
    this.#isScanning = settings.initial;
    this.state = new WatchState({
      ...settings,
      prefix: this.prefix,
      deliver: (item, bytes) => {
        if (this.hasEnded) return;
        this.#items.push({ item, bytes, endsBatch: false });
        this.wake();
      },
      onBoundary: () => this.#onBoundary(),
      onFailure: (errorReply) => this.fail(new RaftmqError('watch', errorReply)),
    });
    this.ready.catch(() => {}); // The consumer also receives the error.
  }

  get isIdle(): boolean {
    return this.#items.length === 0;
  }

  get hasEnded(): boolean {
    return this.#end !== null;
  }

  get rev(): number | null {
    if (this.#batch !== null) return this.#batch.afterRev;
    const isUpToDate = this.isIdle && !this.#isScanning && !this.#isClosed;
    return isUpToDate ? (this.state.deliveredRev ?? this.#rev) : this.#rev;
  }

  resolveReadyIfKnown(): void {
    const { deliveredRev } = this.state;
    if (deliveredRev === null) return;
    if (this.isIdle && !this.#isScanning && !this.#isClosed) this.#rev ??= deliveredRev;
    this.#ready.resolve(this.#since ?? deliveredRev);
  }

  batches(): ItemStream<AnyItem[]> {
    this.#batches ??= new BatchStream(this);
    return this.#batches;
  }

  close(): void {
    this.#rev = this.rev;
    this.#isClosed = true;
    const end = this.isIdle ? this.#end : null;
    this.#items = [];
    this.#consumedCount = 0;
    this.#batch = null;
    this.#finish(
      end ?? 'done',
      clientError('watch', 'CLOSED', 'the watch was closed before it was ready'),
    );
  }

  /** Ends the watch with an error, which the consumer receives after the buffered items. */
  fail(reason: RaftmqError): void {
    if (!this.hasEnded) this.#finish({ reason }, reason);
  }

  override wake(): void {
    super.wake();
    this.#batches?.wake();
  }

  #finish(end: 'done' | { readonly reason: unknown }, reason: RaftmqError): void {
    this.#end = end;
    this.#ready.reject(reason);
    this.wake();
    this.onEnded();
  }

  #onBoundary(): void {
    if (this.hasEnded) return;
    const last = this.#items.at(-1);
    if (last) last.endsBatch = true;
    else if (this.#batch !== null) {
      this.#isBatchComplete = true;
      this.wake();
    }
  }

  protected take(): IteratorResult<AnyItem, undefined> | null {
    const next = this.#items[this.#consumedCount];
    if (next === undefined) return this.#takeEnd();
    this.#consumedCount += 1;
    if (this.#consumedCount * 2 >= this.#items.length) {
      this.#items.splice(0, this.#consumedCount);
      this.#consumedCount = 0;
    }
    const { item: value, bytes } = next;
    this.#isBatchComplete = next.endsBatch;
    if ('reread' in value) this.#isScanning = value.reread === 'begin';
    if ('ready' in value) this.#isScanning = false;
    // A partial key scan is not a valid point to resume from.
    if (!this.#isScanning) this.#rev = value.rev;
    this.state.onConsumed(bytes);
    this.#onConsumed();
    return { done: false, value };
  }

  #takeEnd(): typeof DONE | null {
    const end = this.#end;
    if (end === null) return null;
    this.#end = 'done';
    if (end === 'done') return DONE;
    throw end.reason;
  }

  /** Like `take`, but for `batches`. An incomplete batch is never returned. */
  takeBatch(): IteratorResult<AnyItem[], undefined> | null {
    while (this.#batch === null || !this.#isBatchComplete) {
      const afterRev = this.#rev;
      const next = this.take();
      if (next === null || next.done) return next;
      const item = next.value;
      this.#batch ??= { items: [], afterRev };
      // A reread supersedes the first part of an entry whose remainder was compacted.
      if ('reread' in item && item.reread === 'begin') this.#batch.items = [];
      this.#batch.items.push(item);
    }
    const { items } = this.#batch;
    this.#batch = null;
    return { done: false, value: items };
  }
}

class BatchStream extends PullStream<AnyItem[]> {
  readonly #watch: ActiveWatch;

  constructor(watch: ActiveWatch) {
    super();
    this.#watch = watch;
  }

  protected take(): IteratorResult<AnyItem[], undefined> | null {
    return this.#watch.takeBatch();
  }

  close(): void {
    this.#watch.close();
  }
}
