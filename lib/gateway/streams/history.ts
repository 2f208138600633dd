import type { Change, Client } from '../../client/client.ts';
import type { Call } from '../call.ts';
import type { Block } from './backlog.ts';
import { type Batch, type ChangeEncoder, lastRevOf, type WatchTarget } from './change-events.ts';

const PAGE_CHANGES = 1000;

/** A page has about 1 MiB, and thousands of watches may resume at once. */
const CONCURRENT_READS_MAX = 8;

/** The events for all changes up to `rev`. */
type Page = { readonly blocks: readonly Block[]; readonly rev: number };

type Query = WatchTarget & { readonly since: number };
type Read = { readonly calls: Set<Call>; readonly page: Promise<Page> };

/** Reads past changes for the watches that are behind. Those at the same revision share a read. */
export class History {
  readonly #client: Client;
  readonly #encoder: ChangeEncoder;
  readonly #reads = new Map<string, Read>();
  /** The ends of the latest reads. A new read starts after the first of them. */
  readonly #ends = Array.from({ length: CONCURRENT_READS_MAX }, () => Promise.resolve());

  constructor(client: Client, encoder: ChangeEncoder) {
    this.#client = client;
    this.#encoder = encoder;
  }

  /** @param atLeast A committed revision above `since`. Any node that has applied it may reply. */
  async readPage(call: Call, query: Query, atLeast: number): Promise<Page> {
    const key = JSON.stringify(query);
    const { calls, page } = this.#reads.get(key) ?? this.#schedule(key, query, atLeast);
    calls.add(call);
    return await call.waitFor(page).finally(() => calls.delete(call));
  }

  #schedule(key: string, query: Query, atLeast: number): Read {
    const calls = new Set<Call>();
    const page = Promise.resolve(this.#ends.shift()).then(() =>
      calls.size === 0 ? { blocks: [], rev: query.since } : this.#read(query, atLeast),
    );
    const forget = (): void => void this.#reads.delete(key);
    this.#ends.push(page.then(forget, forget));
    this.#reads.set(key, { calls, page });
    return { calls, page };
  }

  /** Reads until it has a whole transaction, which may be longer than one reply. */
  async #read(query: Query, atLeast: number): Promise<Page> {
    const options = { prefix: query.prefix, read: 'stale', limit: PAGE_CHANGES } as const;
    const batches: Batch[] = [];
    const partial: Change[] = [];
    for (;;) {
      const since = partial.at(-1)?.rev ?? query.since;
      // A node that lags behind the previous reply would seem to end the transaction.
      const floor = { atLeast: Math.max(atLeast, since) };
      const reply = await this.#client.changes(since, { ...options, ...floor });
      for (const { continues, ...change } of reply.changes) {
        partial.push(change);
        if (reply.boundaries && !continues) batches.push(partial.splice(0));
      }
      if (reply.more && batches.length === 0) continue;
      // If the stored changes have no boundaries, only the last reply is known to end a transaction.
      if (!reply.more && partial.length > 0) batches.push(partial);
      const rev = reply.more ? lastRevOf(batches.at(-1)) : reply.at;
      return { blocks: this.#encoder.encode(query, batches), rev };
    }
  }
}
