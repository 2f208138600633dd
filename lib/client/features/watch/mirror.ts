import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { checkArgument, checkOptions } from '../../calls/validate.ts';
import { abortable, interruptible, onAbort } from '../../common/abort.ts';
import type { RaftmqError } from '../../common/error.ts';
import { hasCode } from '../../common/error-policy.ts';
import type { ItemStream } from '../../common/item-stream.ts';
import type { WatchOptions } from '../../common/options.ts';
import { clientError } from '../../common/request.ts';
import type { AnyItem } from './items.ts';
import type { Watch } from './watch.ts';

/**
 * A local `Map` of the keys under a prefix, kept up to date by a watch. Reading it sends no
 * requests, and always shows the keys exactly as they were at one revision. If the mirror stops
 * because of an error, reading it throws that error.
 */
export interface Mirror<Value = unknown> extends ReadonlyMap<string, Value> {
  /** Aborts when the mirror stops updating. The signal's `reason` gives the cause. */
  readonly signal: AbortSignal;
  /** The revision that the mirror reflects. */
  readonly rev: number;
  /**
   * Yields the mirror's current revision, and again after each update, until it is closed. Updates
   * are coalesced, so nothing accumulates for a slow consumer.
   * @example
   * const settings = await client.mirror('settings/');
   * for await (const rev of settings.updates()) {
   *   console.log(`${settings.size} settings at rev ${rev}`);
   *   break;
   * }
   * await settings.close();
   * @throws {RaftmqError} If the mirror stopped because of an error.
   */
  updates(): AsyncGenerator<number, void, undefined>;
  /** Stops updating the mirror, which keeps its contents. It is safe to call more than once. */
  close(): void;
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** The method of `Client` that a mirror is built on. */
type MirrorClient = {
  watch<Value>(
    options: WatchOptions & { readonly initial: true; readonly onCompacted: 'reread' },
  ): Watch<AnyItem<Value>>;
};

export class MirrorMap<Value> extends Map<string, Value> {
  readonly #batches: ItemStream<AnyItem<Value>[]>;
  readonly #closed = new AbortController();
  /** The error that stopped the mirror. Null if it is running or was closed on purpose. */
  #failure: { readonly reason: unknown } | null = null;
  #rev = 0;
  #waiters: (() => void)[] = [];

  /** Opens a mirror and resolves once all current keys are loaded. `signal` limits only that wait. */
  static async open<Value>(
    client: MirrorClient,
    prefix: string,
    options: { readonly signal?: AbortSignal | undefined },
  ): Promise<Mirror<Value>> {
    checkArgument('mirror', 'prefix', prefix, OPERATIONS.range.args.prefix);
    checkOptions('mirror', options, ['signal']);
    const { signal } = options;
    signal?.throwIfAborted();
    const batches = client.watch<Value>({ prefix, initial: true, onCompacted: 'reread' }).batches();
    const map = new MirrorMap<Value>(batches);
    try {
      const { done, value } = await abortable(batches.next(), signal);
      if (done) throw closedError();
      map.#apply(value);
    } catch (reason) {
      batches.close();
      throw reason;
    }
    void map.#applyChanges();
    return map;
  }

  private constructor(batches: ItemStream<AnyItem<Value>[]>) {
    super();
    this.#batches = batches;
  }

  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  get rev(): number {
    return this.#rev;
  }

  updates(): AsyncGenerator<number, void, undefined> {
    return interruptible(({ signal }) => this.#updates(signal));
  }

  async *#updates(interrupted: AbortSignal): AsyncGenerator<number, void, undefined> {
    onAbort(interrupted, () => this.#wake());
    let lastYieldedRev = -1;
    while (!interrupted.aborted) {
      this.#throwIfFailed();
      if (this.#rev !== lastYieldedRev) {
        lastYieldedRev = this.#rev;
        yield lastYieldedRev;
      } else if (this.signal.aborted) return;
      else await new Promise<void>((done) => this.#waiters.push(done));
    }
  }

  close(): void {
    this.#batches.close();
    this.#stop(closedError());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  override get size(): number {
    this.#throwIfFailed();
    return super.size;
  }

  override get(key: string): Value | undefined {
    this.#throwIfFailed();
    return super.get(key);
  }

  override has(key: string): boolean {
    this.#throwIfFailed();
    return super.has(key);
  }

  override keys(): ReturnType<Map<string, Value>['keys']> {
    this.#throwIfFailed();
    return super.keys();
  }

  override values(): ReturnType<Map<string, Value>['values']> {
    this.#throwIfFailed();
    return super.values();
  }

  override entries(): ReturnType<Map<string, Value>['entries']> {
    this.#throwIfFailed();
    return super.entries();
  }

  override [Symbol.iterator](): ReturnType<Map<string, Value>['entries']> {
    return this.entries();
  }

  override forEach(...args: Parameters<Map<string, Value>['forEach']>): void {
    this.#throwIfFailed();
    super.forEach(...args);
  }

  #throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure.reason;
  }

  async #applyChanges(): Promise<void> {
    try {
      for await (const batch of this.#batches) this.#apply(batch);
      this.#stop(closedError());
    } catch (reason) {
      if (!hasCode(reason, 'CLOSED') && !this.signal.aborted) this.#failure = { reason };
      this.#stop(reason);
    }
  }

  /** Applies a batch synchronously, so that no reader sees a part of it. */
  #apply(batch: readonly AnyItem<Value>[]): void {
    for (const item of batch) {
      if ('reread' in item && item.reread === 'begin') this.clear();
      else if ('key' in item && item.deleted) this.delete(item.key);
      else if ('key' in item) this.set(item.key, item.value as Value);
      this.#rev = item.rev;
    }
    this.#wake();
  }

  #stop(reason: unknown): void {
    this.#closed.abort(reason);
    this.#wake();
  }

  #wake(): void {
    for (const done of this.#waiters.splice(0)) done();
  }
}

function closedError(): RaftmqError {
  return clientError('mirror', 'CLOSED', 'the mirror was closed');
}
