import { RaftmqError } from '../error.ts';
import type { Entries, KeyValue } from '../operations.ts';
import { refuseOthers } from '../options.ts';
import { refused } from '../request.ts';
import { Lock } from './lock.ts';
import type { RecipeClient } from './recipe-client.ts';

export type WaitOptions = {
  /** How long the cluster waits for a holder that has gone silent, in ms (10,000). */
  readonly ttlMs?: number | undefined;
  /** Gives up waiting: the promise rejects with the reason of the signal. */
  readonly signal?: AbortSignal | undefined;
};

const TTL_MS = 10_000;

/**
 * Those who wait for the same thing. Each has a key, and the one created first is first. Everybody
 * watches only the one before, so that a change wakes one program and not all.
 */
export class Line {
  readonly prefix: string;
  readonly #client: RecipeClient;
  readonly #kind: string;

  /** @throws {RaftmqError} if `name` cannot be part of a key. */
  constructor(client: RecipeClient, kind: string, name: string) {
    if (typeof name !== 'string' || name === '' || !name.isWellFormed()) {
      throw refused(kind, 'BAD_REQUEST', 'a name must be a string of one character or more');
    }
    this.#client = client;
    this.#kind = kind;
    this.prefix = `${kind}/${encodeURIComponent(name)}/`;
  }

  async enter(value: unknown, options: WaitOptions): Promise<Lock> {
    refuseOthers(this.#kind, options, ['ttlMs', 'signal']);
    const { ttlMs = TTL_MS, signal } = options;
    signal?.throwIfAborted();
    const lease = await this.#client.lease(ttlMs);
    const until = signal ? AbortSignal.any([lease.signal, signal]) : lease.signal;
    const key = `${this.prefix}${lease.id}`;
    try {
      const { rev: fence } = await this.#client.put(key, value, { lease: lease.id });
      await this.#untilFirst(key, fence, until);
      return new Lock(key, fence, lease);
    } catch (reason) {
      await lease.close();
      throw reason;
    }
  }

  async first(): Promise<KeyValue | null> {
    return (await this.#all())[0] ?? null;
  }

  async #untilFirst(key: string, fence: number, until: AbortSignal): Promise<void> {
    for (;;) {
      until.throwIfAborted();
      const all = await this.#all();
      if (!all.some((one) => one.key === key)) {
        throw refused('lease', 'LEASE_EXPIRED', `the key ${key} has ended`);
      }
      const before = all.filter(({ created }) => created < fence).at(-1);
      if (before === undefined) return until.throwIfAborted();
      await this.#untilGone(before, until);
    }
  }

  async #untilGone({ key, rev }: KeyValue, signal: AbortSignal): Promise<void> {
    try {
      for await (const change of this.#client.watch({ key, since: rev, signal })) {
        if (change.deleted) return;
      }
    } catch (reason) {
      // so much was written since that nobody knows any more: looking again tells
      if (!(reason instanceof RaftmqError) || reason.code !== 'COMPACTED') throw reason;
    }
  }

  async #all(): Promise<readonly KeyValue[]> {
    const all: KeyValue[] = [];
    let page: Entries;
    do {
      const last = all.at(-1);
      page = await this.#client.prefix(this.prefix, last ? { from: `${last.key}\0` } : {});
      all.push(...page.entries);
    } while (page.more);
    return all.sort((a, b) => a.created - b.created);
  }
}
