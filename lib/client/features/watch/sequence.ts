import type { RevisionRange } from './revision-range.ts';

const NO_RANGES: readonly RevisionRange[] = [];
/** The estimated memory overhead of a buffered range. */
export const RANGE_OVERHEAD_BYTES = 100;

/**
 * Turns revision ranges that may be reordered, duplicated or lost into a gapless, ordered sequence
 * of changes.
 *
 * All changes up to `deliveredRev` have been delivered. A range that starts at or before that
 * revision contributes its new changes. A range that starts later reveals a gap, and is buffered
 * until the gap is filled.
 */
export class ChangeSequencer {
  #deliveredRev: number;
  #latestRev: number;
  /** The ranges beyond a gap, in order of arrival, which is usually revision order. */
  #buffered: RevisionRange[] = [];
  #bufferedBytes = 0;
  readonly #bufferBytesMax: number;

  /** @param bufferBytesMax The buffer is discarded when it grows beyond this size. */
  constructor(since: number, bufferBytesMax: number) {
    this.#deliveredRev = since;
    this.#latestRev = since;
    this.#bufferBytesMax = bufferBytesMax;
  }

  get deliveredRev(): number {
    return this.#deliveredRev;
  }

  /**
   * The latest revision known to exist. Changes may be missing while it is above `deliveredRev`.
   */
  get latestRev(): number {
    return Math.max(this.#latestRev, this.#deliveredRev);
  }

  /** Records that the store has reached `rev`, so changes up to it must be received or fetched. */
  observeRev(rev: number): void {
    this.#latestRev = Math.max(this.#latestRev, rev);
  }

  /** Returns the ranges to deliver next, without the parts that were delivered before. */
  accept(range: RevisionRange): readonly RevisionRange[] {
    this.observeRev(range.upTo);
    const previousRev = this.#deliveredRev;
    const next = this.#acceptOne(range);
    if (next === null) return NO_RANGES;
    if (this.#buffered.length === 0 || this.#deliveredRev === previousRev) return [next];
    // This range may have closed a gap, so retry the buffered ones.
    const buffered = this.#drainBuffer().toSorted((a, b) => a.after - b.after);
    return [next, ...buffered.flatMap((later) => this.#acceptOne(later) ?? [])];
  }

  #acceptOne(range: RevisionRange): RevisionRange | null {
    const { after, upTo, changes, ends } = range;
    const deliveredRev = this.#deliveredRev;
    // A range that ends at `deliveredRev` has no new change, but may reveal the end of an entry.
    if (upTo < deliveredRev) return null;
    if (after > deliveredRev) {
      this.#bufferedBytes += range.bytes + RANGE_OVERHEAD_BYTES;
      if (this.#bufferedBytes > this.#bufferBytesMax) this.#drainBuffer();
      else this.#buffered.push(range);
      return null;
    }
    this.#deliveredRev = upTo;
    if ((changes[0]?.rev ?? Number.POSITIVE_INFINITY) > deliveredRev) return range;
    return {
      ...range,
      changes: changes.filter(({ rev }) => rev > deliveredRev),
      ends: ends.filter((rev) => rev >= deliveredRev),
    };
  }

  /**
   * Discards everything beyond `deliveredRev`. No change is lost, because the next range reveals
   * the gap again.
   */
  discardBuffered(): void {
    this.#drainBuffer();
    this.#latestRev = this.#deliveredRev;
  }

  #drainBuffer(): readonly RevisionRange[] {
    const buffered = this.#buffered;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return buffered;
  }
}
