import type { Change } from '../operations.ts';
import type { Claim } from './revision-range.ts';

const NONE: readonly Change[] = [];
const CLAIM_BYTES = 100;

/**
 * Every change under a prefix once, in order and none left out, from claims in any order, doubled
 * or missing.
 * All up to `known` was handed over. A claim that begins there or before adds what is new in it;
 * one that begins later shows a gap, and is kept aside until somebody has asked for what lies
 * between.
 */
export class Sequence {
  #known: number;
  #heard: number;
  /** Claims from beyond a gap, in the order in which they came: mostly that of their revs. */
  #aside: Claim[] = [];
  #asideBytes = 0;
  readonly #asideBytesMax: number;

  /** Of what is more than `asideBytesMax` beyond a gap nothing is kept. */
  constructor(since: number, asideBytesMax: number) {
    this.#known = since;
    this.#heard = since;
    this.#asideBytesMax = asideBytesMax;
  }

  get known(): number {
    return this.#known;
  }

  /** The newest rev of which anything was heard: something is missing while it is above `known`. */
  get heard(): number {
    return Math.max(this.#heard, this.#known);
  }

  /** The store has this rev: what lies between it and `known` will have to come from somewhere. */
  hear(rev: number): void {
    this.#heard = Math.max(this.#heard, rev);
  }

  take(claim: Claim): readonly Change[] {
    const { after, upTo, changes } = claim;
    const known = this.#known;
    this.hear(upTo);
    if (upTo <= known) return NONE;
    if (after > known) {
      this.#asideBytes += claim.bytes + CLAIM_BYTES;
      if (this.#asideBytes > this.#asideBytesMax) this.#takeAside();
      else this.#aside.push(claim);
      return NONE;
    }
    this.#known = upTo;
    const isNew = (changes[0]?.rev ?? upTo) > known;
    const next = isNew ? changes : changes.filter(({ rev }) => rev > known);
    if (this.#aside.length === 0) return next;
    // a gap may be closed now, and what was heard beyond it be next
    return [...next, ...this.#takeAside().flatMap((one) => this.take(one))];
  }

  /** Forgets all that was heard of and is not known. Nothing is lost: the next claim shows the gap. */
  forget(): void {
    this.#takeAside();
    this.#heard = this.#known;
  }

  #takeAside(): readonly Claim[] {
    const aside = this.#aside;
    this.#aside = [];
    this.#asideBytes = 0;
    return aside;
  }
}
