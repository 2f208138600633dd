import type { RaftmqError } from '../error.ts';
import { refuseOthers } from '../options.ts';
import { refused } from '../request.ts';
import type { AnyItem } from '../watch/items.ts';
import type { Watch } from '../watch/watch.ts';
import type { RecipeClient } from './recipe-client.ts';

/**
 * The keys with a prefix as a Map that stays as the cluster has them: reading it asks nobody. What
 * one `txn` has written may be seen in parts for a moment.
 */
export type Mirror<Value = unknown> = ReadonlyMap<string, Value> &
  Omit<KeptMap<Value>, keyof Map<string, Value>>;

export class KeptMap<Value> extends Map<string, Value> {
  readonly #watch: Watch<AnyItem<Value>>;
  readonly #ended = new AbortController();
  /** Keys that are read anew, because changes were missed. */
  #anew: Map<string, Value> | null = null;
  #rev = 0;
  #waiting: (() => void)[] = [];

  /** Resolves when all keys are there. */
  static async open<Value>(
    client: RecipeClient,
    prefix: string,
    options: { readonly signal?: AbortSignal | undefined },
  ): Promise<Mirror<Value>> {
    refuseOthers('mirror', options, ['signal']);
    const { signal } = options;
    signal?.throwIfAborted();
    const watch = client.watch<Value>({ prefix, initial: true, onCompacted: 'reread', signal });
    const map = new KeptMap<Value>(watch);
    for (let isReady = false; !isReady; ) {
      const { done, value } = await watch.next();
      if (done) throw signal?.reason ?? closed();
      map.#take(value);
      isReady = 'ready' in value;
    }
    void map.#follow();
    return map;
  }

  private constructor(watch: Watch<AnyItem<Value>>) {
    super();
    this.#watch = watch;
  }

  /** Aborts once the keys are no longer kept as they are; its reason says why. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Of the newest change that is in it. */
  get rev(): number {
    return this.#rev;
  }

  /**
   * Its rev each time that something has changed, until it is closed. Several changes may come as one, so that
   * nothing piles up where the reader is slow.
   * @example
   * const settings = await client.mirror('settings/');
   * for await (const rev of settings.updates()) {
   *   console.log(`${settings.size} settings at rev ${rev}`);
   *   break;
   * }
   * await settings.close();
   * @throws {RaftmqError} what has ended it.
   */
  async *updates(): AsyncGenerator<number, void, undefined> {
    let told = -1;
    for (;;) {
      if (this.#rev !== told) {
        told = this.#rev;
        yield told;
      } else if (!this.signal.aborted) await new Promise<void>((done) => this.#waiting.push(done));
      else if ((this.signal.reason as RaftmqError).code === 'CLOSED') return;
      else throw this.signal.reason;
    }
  }

  /** Ends it. More than once is fine. */
  close(): void {
    this.#watch.close();
    this.#end(closed());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  async #follow(): Promise<void> {
    try {
      for await (const item of this.#watch) {
        this.#take(item);
        if (this.#anew === null) this.#wake();
      }
      this.#end(closed());
    } catch (reason) {
      this.#end(reason);
    }
  }

  #take(item: AnyItem<Value>): void {
    const keys = this.#anew ?? this;
    if ('reread' in item) {
      if (item.reread === 'begin') {
        this.#anew = new Map();
        return;
      }
      this.clear();
      for (const [key, value] of keys) this.set(key, value);
      this.#anew = null;
    } else if (!('ready' in item)) {
      if (item.deleted) keys.delete(item.key);
      else keys.set(item.key, item.value);
      if (this.#anew !== null) return;
    }
    this.#rev = item.rev;
  }

  #end(reason: unknown): void {
    this.#ended.abort(reason);
    this.#wake();
  }

  #wake(): void {
    for (const done of this.#waiting.splice(0)) done();
  }
}

function closed(): RaftmqError {
  return refused('mirror', 'CLOSED', 'it was closed');
}
