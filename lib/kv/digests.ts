import type { Index, NodeId } from '../raft/types.ts';
import type { DigestComparison, DigestTracker, StateDigest } from '../storage/state-machine.ts';
import { checksum } from '../util/checksum.ts';
import { u48s } from './engine/u48.ts';
import type { KvState } from './state.ts';

/** Where the taking of digests stands, which is part of the database: so it is the same everywhere. */
export type DigestState = {
  /** Of all changes up to now. */
  readonly sum: number;
  readonly last: StateDigest | null;
  /** The key after which the next part of the database is looked at; without bytes, the first. */
  readonly cursor: Buffer;
};

export const NO_DIGESTS: DigestState = { sum: 0, last: null, cursor: Buffer.alloc(0) };

/** A digest is taken after every entry whose index is a multiple of this. */
const DIGEST_INTERVAL = 4096;
/** So many keys are read again for each of them, and about so many bytes at most. */
const SCAN_ROWS = 64;
const SCAN_BYTES = 64 * 1024;
/** Digests that are remembered: another node may be behind. */
const RETAINED_DIGESTS = 16;

/** Numbers of which a digest is made besides the changes. */
export type DigestCounters = readonly number[];

/**
 * Digests of the database, so that nodes can find out whether they still have the same. Each is a
 * checksum of every change since the cluster began to take them, and of some of the keys as they are
 * in the database now, a few further on each time: a change that one node made differently shows in the
 * next digest and in all after it, and what a disk has lost when its turn comes. Reading it all at once
 * would take seconds.
 *
 * What goes into them must never change within one version of the cluster: nodes of two programs would
 * find each other different.
 */
export class Digests implements DigestTracker {
  readonly #state: KvState;
  readonly #interval: number;
  readonly #recent: StateDigest[] = [];
  readonly #differing = new Set<NodeId>();
  #cursor: Buffer;

  constructor(state: KvState, { last, cursor }: DigestState, interval = DIGEST_INTERVAL) {
    this.#state = state;
    this.#interval = interval;
    this.#cursor = cursor;
    if (last) this.#recent.push(last);
  }

  /** The newest ones, the oldest first. */
  get recent(): readonly StateDigest[] {
    return this.#recent;
  }

  /** Nodes whose latest digest that we have as well was another one. */
  get differing(): readonly NodeId[] {
    return [...this.#differing];
  }

  /**
   * Compares with what `node` told of its own.
   *
   * @returns the newest digest that both have, and whether it is the same; null if they have none in
   *   common, because one is far behind.
   */
  compare(node: NodeId, theirs: readonly StateDigest[]): DigestComparison | null {
    const sums = new Map(theirs.map(({ index, sum }) => [index, sum]));
    const common = this.#recent.findLast(({ index }) => sums.has(index));
    if (!common) return null;
    const isSame = sums.get(common.index) === common.sum;
    if (isSame) this.#differing.delete(node);
    else this.#differing.add(node);
    return { index: common.index, isSame };
  }

  isDue(index: Index): boolean {
    return index % this.#interval === 0;
  }

  /** From this entry on all nodes begin anew. */
  reset(): void {
    this.#state.changeLog.resetSum(0);
    this.#cursor = NO_DIGESTS.cursor;
    this.#recent.length = 0;
    this.#differing.clear();
  }

  /** Takes that after the entry at `index`, within the transaction that applies it. */
  record(index: Index, counters: DigestCounters): void {
    const sum = this.#scanNextKeys(checksum(u48s([index, ...counters]), this.#state.changeLog.sum));
    this.#state.changeLog.resetSum(sum);
    this.#recent.push({ index, sum });
    if (this.#recent.length > RETAINED_DIGESTS) this.#recent.shift();
  }

  /** What has to be kept in the transaction that changed it. */
  persistentState(): DigestState {
    const last = this.#recent.at(-1) ?? null;
    return { sum: this.#state.changeLog.sum, last, cursor: this.#cursor };
  }

  #scanNextKeys(seed: number): number {
    let sum = seed;
    let bytes = 0;
    let rows = 0;
    for (const { key, value } of this.#state.values.after(this.#cursor)) {
      sum = checksum(value, checksum(key, sum));
      bytes += value.length;
      rows += 1;
      this.#cursor = key;
      if (rows === SCAN_ROWS || bytes >= SCAN_BYTES) return sum;
    }
    this.#cursor = NO_DIGESTS.cursor;
    return sum;
  }
}
