import { setTimeout as pause } from 'node:timers/promises';
import { BenchFault } from '../lib/cli/bench/work-directory.ts';
import { type Client, RaftmqError } from '../lib/client/client.ts';

const PREFIX = 'load/';
/** How often it is looked what is due: the resolution of all that is measured here. */
const TICK_MS = 2;
/** Only a cluster that hangs acknowledges nothing, or answers nothing, for so long. */
const STUCK_MS = 60_000;
const PAGE = 5000;
const SHOWN_MAX = 5;

/**
 * Writes to a cluster, each of a key of its own whose value is its name, and what became of every one:
 * whoever reads them back later finds what was promised, once.
 */
export class Writes {
  readonly acknowledged = new Map<string, number>();
  /** Keys whose write was rejected: it must never be seen. */
  readonly rejected = new Set<string>();
  readonly unknown = new Set<string>();
  begun = 0;
  rev = 0;
  readonly #client: Client;
  readonly #describe: () => string;
  readonly #pending = new Set<Promise<unknown>>();
  readonly #acks: { readonly begunAt: number; readonly at: number }[] = [];
  #lookedAt = performance.now();
  #isOver = false;

  /** @param describe what to say of the cluster if it hangs. */
  constructor(client: Client, describe: () => string = () => '') {
    this.#client = client;
    this.#describe = describe;
  }

  /** Keeps so many on their way. @param restMs of each writer after a write: others need the processor, too. */
  keep(outstanding: number, restMs = 30): this {
    const writeOn = async (): Promise<void> => {
      while (!this.#isOver) if (await this.#write()) await pause(restMs);
    };
    for (let i = 0; i < outstanding; i += 1) this.#follow(writeOn());
    return this;
  }

  /**
   * Begins so many a second, whether or not earlier ones are answered, as a crowd of users would: a cluster
   * that stands still is not spared.
   */
  begin(perSecond: number): this {
    const startedAt = performance.now();
    const beginOn = async (): Promise<void> => {
      while (!this.#isOver) {
        const due = ((performance.now() - startedAt) * perSecond) / 1000;
        while (this.begun < due) this.#follow(this.#write());
        await pause(TICK_MS);
      }
    };
    this.#follow(beginOn());
    return this;
  }

  #follow(work: Promise<unknown>): void {
    this.#pending.add(work);
    void work.then(() => this.#pending.delete(work));
  }

  async #write(): Promise<boolean> {
    this.begun += 1;
    const key = `${PREFIX}${String(this.begun).padStart(8, '0')}`;
    const begunAt = performance.now();
    try {
      const { rev } = await this.#client.put(key, key);
      this.acknowledged.set(key, rev);
      this.rev = Math.max(this.rev, rev);
      this.#acks.push({ begunAt, at: performance.now() });
      return true;
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      (reason.outcome === 'unknown' ? this.unknown : this.rejected).add(key);
      // nothing more can come of a client that is closed
      this.#isOver ||= reason.code === 'CLOSED';
      return false;
    }
  }

  /**
   * Resolves once so many are acknowledged that were begun after now.
   *
   * @throws {BenchFault} if none is acknowledged for STUCK_MS.
   */
  async progress(count: number): Promise<void> {
    const since = performance.now();
    const known = this.#acks.length;
    while (this.#acks.slice(known).filter(({ begunAt }) => begunAt >= since).length < count) {
      if (performance.now() - Math.max(since, this.#acks.at(-1)?.at ?? 0) > STUCK_MS) {
        const { size } = this.acknowledged;
        throw new BenchFault(`after ${size} writes no more is acknowledged:\n${this.#describe()}`);
      }
      await pause(TICK_MS);
    }
  }

  /** Longest time without an acknowledgement between two moments, in ms. */
  longestGap(from: number, to: number): number {
    const within = this.#acks.map(({ at }) => at).filter((at) => at > from && at < to);
    return [...within, to].reduce(
      ({ last, longest }, at) => ({ last: at, longest: Math.max(longest, at - last) }),
      { last: from, longest: 0 },
    ).longest;
  }

  takeGapMs(): number {
    const from = this.#lookedAt;
    this.#lookedAt = performance.now();
    return this.longestGap(from, this.#lookedAt);
  }

  /** Begins no more, and waits for what is under way. */
  async close(): Promise<void> {
    this.#isOver = true;
    while (this.#pending.size > 0) await Promise.all(this.#pending);
  }

  /** What is wrong with what somebody has seen of them, as `dump` tells it. */
  faultsIn(held: ReadonlyMap<string, string>): readonly string[] {
    const lost = [...this.acknowledged].filter(([key, rev]) => held.get(key) !== `${rev} ${key}`);
    const undead = [...this.rejected].filter((key) => held.has(key));
    return [
      ...told(lost, 'acknowledged, and not there, or done once more'),
      ...told(undead, 'refused, and there all the same'),
    ];
  }

  /**
   * Reads them back from each node, as that has them itself.
   *
   * @param clients of one node each, by its id.
   * @param rev of a write after all of these: nodes are waited for until they have it.
   * @returns sentences about what is wrong, with a node or between them.
   */
  async faultsAt(clients: ReadonlyMap<number, Client>, rev: number): Promise<readonly string[]> {
    const all = await Promise.all(
      [...clients].map(async ([id, client]) => {
        await client.get('any', { read: 'stale', atLeast: rev, timeoutMs: STUCK_MS });
        return { id, held: await dump(client, PREFIX) };
      }),
    );
    const faults = all.flatMap(({ id, held }) => {
      return this.faultsIn(held).map((fault) => `node ${id}: ${fault}`);
    });
    // one that nobody knows of may still come, to one node sooner than to another
    const isOld = ([, text]: readonly [string, string]): boolean =>
      Number.parseInt(text, 10) <= rev;
    const isSame = new Set(all.map(({ held }) => [...held].filter(isOld).join())).size < 2;
    return isSame ? faults : [...faults, 'the nodes do not hold the same'];
  }
}

function told(keys: readonly unknown[], what: string): readonly string[] {
  if (keys.length === 0) return [];
  return [`${keys.length} writes ${what}: ${keys.slice(0, SHOWN_MAX).join(', ')}`];
}

export async function dump(client: Client, prefix: string): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  let from: string | null = prefix;
  while (from !== null) {
    const options = { limit: PAGE, read: 'stale', timeoutMs: STUCK_MS } as const;
    const page = await client.range(from, `${prefix}\u{10ffff}`, options);
    for (const { key, value, rev } of page.entries) found.set(key, `${rev} ${value}`);
    from = page.more ? `${page.entries.at(-1)?.key}\0` : null;
  }
  return found;
}
