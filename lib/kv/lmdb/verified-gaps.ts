import { bisect } from '../../util/bisect.ts';
import { compareKeys } from '../engine/byte-slice.ts';

/** The space between two adjacent rows. Null stands for an end of the table. */
type Gap = { readonly below: Buffer | null; readonly above: Buffer | null };

const GAPS_MAX = 1024;

/**
 * Remembers between which intact rows a table has no others. Verifying both neighbors of a missing key
 * costs several times as much as the search, and a busy queue looks for one with most of its rows.
 */
export class VerifiedGaps {
  /** In ascending order. */
  #gaps: Gap[] = [];

  includes(key: Uint8Array): boolean {
    const gap = this.#gaps[this.#findFirstAbove(key)];
    return gap !== undefined && (gap.below === null || compareKeys(gap.below, key) < 0);
  }

  /** Adds the gap around a key that no gap includes. */
  add(key: Uint8Array, gap: Gap): void {
    if (this.#gaps.length < GAPS_MAX) this.#gaps.splice(this.#findFirstAbove(key), 0, gap);
  }

  clear(): void {
    if (this.#gaps.length > 0) this.#gaps = [];
  }

  /** Returns the position of the first gap that ends above a key. */
  #findFirstAbove(key: Uint8Array): number {
    return bisect(0, this.#gaps.length, (at) => {
      const { above } = this.#gaps[at] as Gap;
      return above !== null && compareKeys(above, key) <= 0;
    });
  }
}
