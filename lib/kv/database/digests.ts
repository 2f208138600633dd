import type { Index } from '../../raft/types.ts';
import { DigestComparer } from '../../storage/digest-comparer.ts';
import type { StateDigest } from '../../storage/state-machine-hooks.ts';
import { checksum } from '../../util/checksum.ts';
import { u48s } from '../engine/u48.ts';
import type { KvState } from '../keys/state.ts';

/**
 * The state of digest computation. It is stored in the database, so it is the same on every node.
 */
export type DigestState = {
  /** The running checksum of all changes. */
  readonly sum: number;
  readonly last: StateDigest | null;
  /** The next scan starts after this key, or at the first key if the cursor is empty. */
  readonly cursor: Buffer;
};

export const NO_DIGESTS: DigestState = { sum: 0, last: null, cursor: Buffer.alloc(0) };

/** A digest is computed after every entry whose index is a multiple of this. */
const DIGEST_INTERVAL = 4096;
/** The maximum number of rows, and roughly of bytes, that are scanned for one digest. */
const MAX_SCAN_ROWS = 64;
const MAX_SCAN_BYTES = 64 * 1024;
/** Several digests are retained, so that they can be compared with those of a lagging node. */
const RETAINED_DIGESTS = 16;

/**
 * Computes database digests, which nodes compare to detect divergence.
 *
 * A digest is a running checksum of every change since the cluster ID was assigned, plus a scan of
 * a few stored rows. A change that one node applied differently affects all later digests.
 * Corruption on disk is detected when the scan reaches it. The scan is incremental because reading
 * the whole database would take seconds.
 *
 * The inputs must not change within a cluster version, or nodes that run different releases would
 * report false mismatches.
 */
export class Digests extends DigestComparer {
  readonly #state: KvState;
  readonly #interval: number;
  readonly recent: StateDigest[] = [];
  #cursor: Buffer;

  constructor(state: KvState, { last, cursor }: DigestState, interval = DIGEST_INTERVAL) {
    super();
    this.#state = state;
    this.#interval = interval;
    this.#cursor = cursor;
    if (last) this.recent.push(last);
  }

  isDue(index: Index): boolean {
    return index % this.#interval === 0;
  }

  /** Restarts the checksum and the scan. All nodes do this at the same log entry. */
  reset(): void {
    this.#state.changeLog.resetSum(0);
    this.#cursor = NO_DIGESTS.cursor;
    this.recent.length = 0;
    this.differingNodes.clear();
  }

  /** Computes the digest of the changes and `counters`, in the transaction that applies the entry at `index`. */
  record(index: Index, counters: readonly number[]): void {
    const sum = this.#scanNextKeys(checksum(u48s([index, ...counters]), this.#state.changeLog.sum));
    this.#state.changeLog.resetSum(sum);
    this.recent.push({ index, sum });
    if (this.recent.length > RETAINED_DIGESTS) this.recent.shift();
  }

  /** Returns the state that must be stored in the same transaction as the applied entries. */
  persistentState(): DigestState {
    const last = this.recent.at(-1) ?? null;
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
      if (rows === MAX_SCAN_ROWS || bytes >= MAX_SCAN_BYTES) return sum;
    }
    this.#cursor = NO_DIGESTS.cursor;
    return sum;
  }
}
