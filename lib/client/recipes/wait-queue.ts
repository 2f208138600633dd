import { RaftmqError } from '../error.ts';
import type { KeyValue, RangeResult } from '../operations.ts';
import { checkOptionNames } from '../options.ts';
import { clientError } from '../request.ts';
import { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';

export type WaitOptions = {
  /**
   * The TTL of the holder's lease in milliseconds: how long others wait for a holder that has died.
   * @default 10000
   */
  readonly ttlMs?: number | undefined;
  /** Cancels the wait. The promise rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
};

const DEFAULT_TTL_MS = 10_000;

/**
 * A fair queue for locks and elections. Each waiter creates a key, and the oldest key holds the
 * lock. A waiter watches only its predecessor, so that a release wakes one process instead of all.
 */
export class WaitQueue {
  readonly prefix: string;
  readonly #client: RecipeClient;
  /** The first segment of the keys, and the operation name in errors: `locks` or `elections`. */
  readonly #kind: string;

  /** @throws {RaftmqError} If `name` cannot be part of a key. */
  constructor(client: RecipeClient, kind: string, name: string) {
    if (typeof name !== 'string' || name === '' || !name.isWellFormed()) {
      throw clientError(kind, 'BAD_REQUEST', 'the name must be a non-empty, well-formed string');
    }
    this.#client = client;
    this.#kind = kind;
    this.prefix = `${kind}/${encodeURIComponent(name)}/`;
  }

  /** Joins the queue with a key that holds `value`, and waits until that key is the oldest. */
  async acquire(value: unknown, options: WaitOptions): Promise<Lock> {
    checkOptionNames(this.#kind, options, ['ttlMs', 'signal']);
    const { ttlMs = DEFAULT_TTL_MS, signal } = options;
    signal?.throwIfAborted();
    const lease = await this.#client.lease(ttlMs);
    const abortSignal = signal ? AbortSignal.any([lease.signal, signal]) : lease.signal;
    const key = `${this.prefix}${lease.id}`;
    try {
      const { rev: fence } = await this.#client.put(key, value, { lease: lease.id });
      await this.#waitUntilFirst(key, fence, abortSignal);
      return new Lock(key, fence, lease);
    } catch (reason) {
      await lease.close();
      throw reason;
    }
  }

  /** Returns the entry of the current holder, or null if the queue is empty. */
  async first(): Promise<KeyValue | null> {
    return (await this.#listWaiters())[0] ?? null;
  }

  async #waitUntilFirst(key: string, fence: number, abortSignal: AbortSignal): Promise<void> {
    for (;;) {
      abortSignal.throwIfAborted();
      const waiters = await this.#listWaiters();
      if (!waiters.some((waiter) => waiter.key === key)) {
        throw clientError(
          'lease',
          'LEASE_EXPIRED',
          `the key ${key} expired or was deleted while waiting`,
        );
      }
      const predecessor = waiters.filter(({ created }) => created < fence).at(-1);
      if (predecessor === undefined) return abortSignal.throwIfAborted();
      await this.#waitForDeletion(predecessor, abortSignal);
    }
  }

  async #waitForDeletion({ key, rev }: KeyValue, signal: AbortSignal): Promise<void> {
    try {
      for await (const change of this.#client.watch({ key, since: rev, signal })) {
        if (change.deleted) return;
      }
    } catch (reason) {
      // After a compaction, the caller lists the waiters again to see whether the key still exists.
      if (!(reason instanceof RaftmqError) || reason.code !== 'COMPACTED') throw reason;
    }
  }

  async #listWaiters(): Promise<readonly KeyValue[]> {
    const waiters: KeyValue[] = [];
    let page: RangeResult;
    do {
      const last = waiters.at(-1);
      page = await this.#client.prefix(this.prefix, last ? { from: `${last.key}\0` } : {});
      waiters.push(...page.entries);
    } while (page.more);
    return waiters.sort((a, b) => a.created - b.created);
  }
}
