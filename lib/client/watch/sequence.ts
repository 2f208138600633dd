import type { Change } from '../operations.ts';
import type { RevisionRange } from './revision-range.ts';

const NO_CHANGES: readonly Change[] = [];
const RANGE_OVERHEAD_BYTES = 100;

/**
 * Every change under a prefix once, in order and none left out, from claims in any order, doubled
 * or missing.
 * All up to `known` was handed over. A claim that begins there or before adds what is new in it;
 * one that begins later shows a gap, and is kept aside until somebody has asked for what lies
 * between.
 */
export class ChangeSequencer {
  #deliveredRev: number;
  #latestRev: number;
  /** Claims from beyond a gap, in the order in which they came: mostly that of their revs. */
  #buffered: RevisionRange[] = [];
  #bufferedBytes = 0;
  readonly #bufferBytesMax: number;

  /** Of what is more than `asideBytesMax` beyond a gap nothing is kept. */
  constructor(since: number, bufferBytesMax: number) {
    this.#deliveredRev = since;
    this.#latestRev = since;
    this.#bufferBytesMax = bufferBytesMax;
  }

  get deliveredRev(): number {
    return this.#deliveredRev;
  }

  /** The newest rev of which anything was heard: something is missing while it is above `known`. */
  get latestRev(): number {
    return Math.max(this.#latestRev, this.#deliveredRev);
  }

  /** The store has this rev: what lies between it and `known` will have to come from somewhere. */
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
    // a gap may be closed now, and what was heard beyond it be next
    return [...next, ...this.#drainBuffer().flatMap((buffered) => this.accept(buffered))];
  }

  /** Forgets all that was heard of and is not known. Nothing is lost: the next claim shows the gap. */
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
