import type { Change } from '../operations.ts';
import type { RevisionRange } from './revision-range.ts';

const NO_CHANGES: readonly Change[] = [];
const RANGE_OVERHEAD_BYTES = 100;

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

  accept(range: RevisionRange): readonly Change[] {
    const { after, upTo, changes } = range;
    const deliveredRev = this.#deliveredRev;
    this.observeRev(upTo);
    if (upTo <= deliveredRev) return NO_CHANGES;
    if (after > deliveredRev) {
      this.#bufferedBytes += range.bytes + RANGE_OVERHEAD_BYTES;
      if (this.#bufferedBytes > this.#bufferBytesMax) this.#drainBuffer();
      else this.#buffered.push(range);
      return NO_CHANGES;
    }
    this.#deliveredRev = upTo;
    const isNew = (changes[0]?.rev ?? upTo) > deliveredRev;
    const next = isNew ? changes : changes.filter(({ rev }) => rev > deliveredRev);
    if (this.#buffered.length === 0) return next;
    // This range may have closed a gap, so retry the buffered ones.
    return [...next, ...this.#drainBuffer().flatMap((buffered) => this.accept(buffered))];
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
