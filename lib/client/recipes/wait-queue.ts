import { RaftmqError } from '../error.ts';
import type { KeyValue, RangeResult } from '../operations.ts';
import { checkOptionNames } from '../options.ts';
import { clientError } from '../request.ts';
import { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';

export type WaitOptions = {
  /** How long the cluster waits for a holder that has gone silent, in ms (10,000). */
  readonly ttlMs?: number | undefined;
  /** Gives up waiting: the promise rejects with the reason of the signal. */
  readonly signal?: AbortSignal | undefined;
};

const DEFAULT_TTL_MS = 10_000;

/**
 * Those who wait for the same thing. Each has a key, and the one created first is first. Everybody
 * watches only the one before, so that a change wakes one program and not all.
 */
export class WaitQueue {
  readonly prefix: string;
  readonly #client: RecipeClient;
  readonly #kind: string;

  /** @throws {RaftmqError} if `name` cannot be part of a key. */
  constructor(client: RecipeClient, kind: string, name: string) {
    if (typeof name !== 'string' || name === '' || !name.isWellFormed()) {
      throw clientError(kind, 'BAD_REQUEST', 'a name must be a string of one character or more');
    }
    this.#client = client;
    this.#kind = kind;
    this.prefix = `${kind}/${encodeURIComponent(name)}/`;
  }

  async acquire(value: unknown, options: WaitOptions): Promise<Lock> {
    checkOptionNames(this.#kind, options, ['ttlMs', 'signal']);
    const { ttlMs = DEFAULT_TTL_MS, signal } = options;
    signal?.throwIfAborted();
    const lease = await this.#client.lease(ttlMs);
    const cancelled = signal ? AbortSignal.any([lease.signal, signal]) : lease.signal;
    const key = `${this.prefix}${lease.id}`;
    try {
      const { rev: fence } = await this.#client.put(key, value, { lease: lease.id });
      await this.#waitUntilFirst(key, fence, cancelled);
      return new Lock(key, fence, lease);
    } catch (reason) {
      await lease.close();
      throw reason;
    }
  }

  async first(): Promise<KeyValue | null> {
    return (await this.#listWaiters())[0] ?? null;
  }

  async #waitUntilFirst(key: string, fence: number, cancelled: AbortSignal): Promise<void> {
    for (;;) {
      cancelled.throwIfAborted();
      const waiters = await this.#listWaiters();
      if (!waiters.some((waiter) => waiter.key === key)) {
        throw clientError('lease', 'LEASE_EXPIRED', `the key ${key} has ended`);
      }
      const predecessor = waiters.filter(({ created }) => created < fence).at(-1);
      if (predecessor === undefined) return cancelled.throwIfAborted();
      await this.#waitForDeletion(predecessor, cancelled);
    }
  }

  async #waitForDeletion({ key, rev }: KeyValue, signal: AbortSignal): Promise<void> {
    try {
      for await (const change of this.#client.watch({ key, since: rev, signal })) {
        if (change.deleted) return;
      }
    } catch (reason) {
      // so much was written since that nobody knows any more: looking again tells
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
