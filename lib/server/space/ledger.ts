import type { Index } from '../../raft/types.ts';
import { bisect } from '../../util/bisect.ts';

/** The writes that a leader proposed together. */
type Charge = {
  /** The internal ID of the last of them. */
  readonly lastId: number;
  /** The log index of the last of them. It is infinite until the core has appended them. */
  index: Index;
  /** The ledger's total up to and including these writes. */
  readonly total: number;
  /** The `session/seq` of each write in a session, or `unknown` if they were not recorded. */
  readonly writes: readonly string[] | 'unknown';
};

/**
 * Records the writes that a leader has admitted, so that it can account for those that a
 * measurement does not include yet. Without it, a fast client could fill a disk between two checks.
 */
export class WriteLedger {
  /** The size of all admitted writes. It only increases. */
  total = 0;
  /** The last log index when this node became the leader. */
  inheritedIndex: Index = 0;
  /** In log order. */
  #charges: Charge[] = [];
  /** The number of charges whose index is known. */
  #appended = 0;
  /** The total before the first charge. */
  #base = 0;
  /** The writes in sessions that were admitted since the last `seal`. */
  #unsealed: string[] | 'unknown' = [];

  /** Starts a term. The log up to `last` may hold any write that an earlier leader admitted. */
  reset(last: Index): void {
    this.inheritedIndex = last;
    this.#base = this.total;
    this.#charges = [{ lastId: 0, index: last, total: this.total, writes: 'unknown' }];
    this.#appended = 1;
    this.#unsealed = [];
  }

  /** Adds writes without recording which they are. That is cheap enough for the fast path. */
  addUnidentified(bytes: number, isInSession: boolean): void {
    this.total += bytes;
    if (isInSession) this.#unsealed = 'unknown';
  }

  /** @param write `session/seq`, or null if the write is not in a session. */
  add(bytes: number, write: string | null): void {
    this.total += bytes;
    if (write !== null && this.#unsealed !== 'unknown') this.#unsealed.push(write);
  }

  /** Records that the writes added since the last call were proposed, the last with `lastId`. */
  seal(lastId: number): void {
    this.#charges.push({ lastId, index: Infinity, total: this.total, writes: this.#unsealed });
    this.#unsealed = [];
  }

  /** Records that the core has handled the proposals up to `id`, and that the log ends at `index`. */
  settle(id: number, index: Index): void {
    for (let charge = this.#charges[this.#appended]; charge && charge.lastId <= id;) {
      charge.index = index;
      charge = this.#charges[++this.#appended];
    }
  }

  /** Returns the part of `total` that a node has stored once it has applied `index`. */
  totalAt(index: Index): number {
    return this.#charges[this.#countUpTo(index) - 1]?.total ?? this.#base;
  }

  /** Returns the size of the admitted writes that come after `index`. */
  bytesAfter(index: Index): number {
    return this.total - this.totalAt(index);
  }

  /** Returns whether `write` may be among the admitted writes that come after `applied`. */
  mayHold(write: string, applied: Index): boolean {
    const holds = (writes: Charge['writes']) => writes === 'unknown' || writes.includes(write);
    const later = this.#charges.slice(this.#countUpTo(applied));
    return holds(this.#unsealed) || later.some(({ writes }) => holds(writes));
  }

  /** Forgets the charges up to `index`, which the measurements of a quorum include. */
  forget(index: Index): void {
    this.#base = this.totalAt(index);
    this.#appended -= this.#charges.splice(0, this.#countUpTo(index)).length;
  }

  #countUpTo(index: Index): number {
    return bisect(0, this.#appended, (at) => (this.#charges[at] as Charge).index <= index);
  }
}
