import type { RaftmqError } from '../error.ts';
import { checkOptionNames } from '../options.ts';
import { clientError } from '../request.ts';
import type { AnyItem } from '../watch/items.ts';
import type { Watch } from '../watch/watch.ts';
import type { RecipeClient } from './recipe-client.ts';

/**
 * A local `Map` of the keys under a prefix, kept up to date by a watch. Reading it sends no
 * requests. The writes of one `txn` may become visible one at a time.
 */
export type Mirror<Value = unknown> = ReadonlyMap<string, Value> &
  Omit<MirrorMap<Value>, keyof Map<string, Value>>;

export class MirrorMap<Value> extends Map<string, Value> {
  readonly #watch: Watch<AnyItem<Value>>;
  readonly #closed = new AbortController();
  /** Collects the keys during a reread. They replace the contents once the reread is complete. */
  #rereadKeys: Map<string, Value> | null = null;
  #rev = 0;
  #waiters: (() => void)[] = [];

  /** Opens a mirror and resolves once all current keys are loaded. */
  static async open<Value>(
    client: RecipeClient,
    prefix: string,
    options: { readonly signal?: AbortSignal | undefined },
  ): Promise<Mirror<Value>> {
    checkOptionNames('mirror', options, ['signal']);
    const { signal } = options;
    signal?.throwIfAborted();
    const watch = client.watch<Value>({ prefix, initial: true, onCompacted: 'reread', signal });
    const map = new MirrorMap<Value>(watch);
    for (let isReady = false; !isReady; ) {
      const { done, value } = await watch.next();
      if (done) throw signal?.reason ?? closedError();
      map.#apply(value);
      isReady = 'ready' in value;
    }
    void map.#applyChanges();
    return map;
  }

  private constructor(watch: Watch<AnyItem<Value>>) {
    super();
    this.#watch = watch;
  }

  /** Aborts when the mirror stops updating. The signal's `reason` gives the cause. */
  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  /** The revision that the mirror reflects. */
  get rev(): number {
    return this.#rev;
  }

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
  async *updates(): AsyncGenerator<number, void, undefined> {
    let lastYieldedRev = -1;
    for (;;) {
      if (this.#rev !== lastYieldedRev) {
        lastYieldedRev = this.#rev;
        yield lastYieldedRev;
      } else if (!this.signal.aborted) await new Promise<void>((done) => this.#waiters.push(done));
      else if ((this.signal.reason as RaftmqError).code === 'CLOSED') return;
      else throw this.signal.reason;
    }
  }

  /** Stops updating the mirror. It is safe to call more than once. */
  close(): void {
    this.#watch.close();
    this.#abort(closedError());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #applyChanges(): Promise<void> {
    try {
      for await (const item of this.#watch) {
        this.#apply(item);
        if (this.#rereadKeys === null) this.#wake();
      }
      this.#abort(closedError());
    } catch (reason) {
      this.#abort(reason);
    }
  }

  #apply(item: AnyItem<Value>): void {
    const keys = this.#rereadKeys ?? this;
    if ('reread' in item) {
      if (item.reread === 'begin') {
        this.#rereadKeys = new Map();
        return;
      }
      this.clear();
      for (const [key, value] of keys) this.set(key, value);
      this.#rereadKeys = null;
    } else if (!('ready' in item)) {
      if (item.deleted) keys.delete(item.key);
      else keys.set(item.key, item.value);
      if (this.#rereadKeys !== null) return;
    }
    this.#rev = item.rev;
  }

  #abort(reason: unknown): void {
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
