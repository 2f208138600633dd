import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';

const PREFIX = 'load/';
const POLL_INTERVAL_MS = 2;
/** A cluster that makes no progress for this long is considered hung. */
const STALL_TIMEOUT_MS = 60_000;
const PAGE_SIZE = 5000;
const MAX_REPORTED_KEYS = 5;

/**
 * Writes unique keys and records the outcome of each write, so that the cluster's contents can be
 * verified later. The value of each key is the key itself.
 */
export class WriteTracker {
  /** The revision of each acknowledged write, by key. */
  readonly acknowledged = new Map<string, number>();
  /** Keys whose writes were rejected. They must never appear in the database. */
  readonly rejected = new Set<string>();
  /** Keys whose writes may or may not have taken effect. */
  readonly unknown = new Set<string>();
  /** The highest acknowledged revision. */
  rev = 0;
  readonly #client: Client;
  readonly #describeCluster: () => string;
  readonly #pending = new Set<Promise<unknown>>();
  readonly #acks: { readonly startedAt: number; readonly at: number }[] = [];
  #gapSampledAt = performance.now();
  #started = 0;
  #isClosed = false;

  /** @param describeCluster returns diagnostics to include in the error if the cluster hangs. */
  constructor(client: Client, describeCluster: () => string = () => '') {
    this.#client = client;
    this.#describeCluster = describeCluster;
  }

  /**
   * Starts `concurrency` writers, each of which waits for a reply before it writes again.
   *
   * @param pauseMs the pause after each successful write, which leaves CPU for other processes.
   */
  startClosedLoop(concurrency: number, pauseMs = 30): this {
    const runWriter = async (): Promise<void> => {
      while (!this.#isClosed) if (await this.#write()) await sleep(pauseMs);
    };
    for (let i = 0; i < concurrency; i += 1) this.#track(runWriter());
    return this;
  }

  #track(work: Promise<unknown>): void {
    this.#pending.add(work);
    void work.then(() => this.#pending.delete(work));
  }

  async #write(): Promise<boolean> {
    this.#started += 1;
    const key = `${PREFIX}${String(this.#started).padStart(8, '0')}`;
    const startedAt = performance.now();
    try {
      const { rev } = await this.#client.put(key, key);
      this.acknowledged.set(key, rev);
      this.rev = Math.max(this.rev, rev);
      this.#acks.push({ startedAt, at: performance.now() });
      return true;
    } catch (error) {
      if (!(error instanceof RaftmqError)) throw error;
      (error.outcome === 'unknown' ? this.unknown : this.rejected).add(key);
      // A closed client rejects every further write immediately.
      this.#isClosed ||= error.code === 'CLOSED';
      return false;
    }
  }

  /**
   * Waits until `count` writes that started after this call have been acknowledged.
   *
   * @throws {Error} if no write is acknowledged for STALL_TIMEOUT_MS.
   */
  async waitForAcks(count: number): Promise<void> {
    const since = performance.now();
    const skipped = this.#acks.length;
    while (this.#acks.slice(skipped).filter(({ startedAt }) => startedAt >= since).length < count) {
      if (performance.now() - Math.max(since, this.#acks.at(-1)?.at ?? 0) > STALL_TIMEOUT_MS) {
        throw new Error(
          `no write was acknowledged for ${STALL_TIMEOUT_MS / 1000} s, after ${this.acknowledged.size} successful writes:\n${this.#describeCluster()}`,
        );
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Returns the longest time without an acknowledgement since the previous call. */
  sampleGapMs(): number {
    const from = this.#gapSampledAt;
    const to = performance.now();
    this.#gapSampledAt = to;
    const ackTimes = this.#acks.map(({ at }) => at).filter((at) => at > from && at < to);
    return [...ackTimes, to].reduce(
      ({ last, longest }, at) => ({ last: at, longest: Math.max(longest, at - last) }),
      { last: from, longest: 0 },
    ).longest;
  }

  /** Stops writing and waits for the writes in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    while (this.#pending.size > 0) await Promise.all(this.#pending);
  }

  /** Checks contents in the format of `dump` against the recorded outcomes, and returns the errors. */
  verifyContents(contents: ReadonlyMap<string, string>): readonly string[] {
    const lost = [...this.acknowledged].filter(
      ([key, rev]) => contents.get(key) !== `${rev} ${key}`,
    );
    const unexpected = [...this.rejected].filter((key) => contents.has(key));
    return [
      ...describeKeys(lost, 'acknowledged writes are missing or were applied twice'),
      ...describeKeys(unexpected, 'rejected writes were applied'),
    ];
  }

  /**
   * Reads each node's local copy of the keys, and checks it against the recorded outcomes and the
   * other nodes.
   *
   * @param clients one client per node ID, connected to that node only.
   * @param rev the revision of a write made after all tracked writes. Each node must reach it first.
   * @returns a message for each error found.
   */
  async verifyNodes(clients: ReadonlyMap<number, Client>, rev: number): Promise<readonly string[]> {
    const nodes = await Promise.all(
      [...clients].map(async ([id, client]) => ({ id, contents: await dump(client, PREFIX, rev) })),
    );
    const errors = nodes.flatMap(({ id, contents }) => {
      return this.verifyContents(contents).map((error) => `node ${id}: ${error}`);
    });
    // A write with an unknown outcome can still commit after `rev` and reach some nodes first.
    const isUpToRev = ([, text]: readonly [string, string]): boolean =>
      Number.parseInt(text, 10) <= rev;
    const distinct = new Set(nodes.map(({ contents }) => [...contents].filter(isUpToRev).join()));
    return distinct.size < 2 ? errors : [...errors, 'the nodes have different data'];
  }
}

function describeKeys(keys: readonly unknown[], problem: string): readonly string[] {
  if (keys.length === 0) return [];
  return [`${keys.length} ${problem}: ${keys.slice(0, MAX_REPORTED_KEYS).join(', ')}`];
}

/**
 * Reads all keys under a prefix with stale reads. Maps each key to the string "REV VALUE".
 *
 * @param atLeast the revision that the node must have applied before it serves a page.
 */
export async function dump(
  client: Client,
  prefix: string,
  atLeast?: number,
): Promise<Map<string, string>> {
  const contents = new Map<string, string>();
  const options = {
    limit: PAGE_SIZE,
    read: 'stale',
    atLeast,
    timeoutMs: STALL_TIMEOUT_MS,
  } as const;
  let from: string | null = prefix;
  while (from !== null) {
    const page = await client.range(from, `${prefix}\u{10ffff}`, options);
    for (const { key, value, rev } of page.entries) contents.set(key, `${rev} ${value}`);
    from = page.more ? `${page.entries.at(-1)?.key}\0` : null;
  }
  return contents;
}
