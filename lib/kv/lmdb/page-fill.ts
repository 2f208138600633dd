import { HEADER_BYTES } from './page-format.ts';

/**
 * The lowest fill factor that a defragmentation aims for. Random inserts leave about the same, so such
 * pages split no more often than those of any growing table.
 */
export const FILL_MIN = 2 / 3;

/** The fill factor for a copy of a table, and the state of the table for which it was chosen. */
export type FillPlan = {
  readonly fill: number;
  readonly rowBytes: number;
  readonly leaves: number;
  /** The number of leaves that the copy would win back from deletes. */
  readonly gain: number;
};

/**
 * Tracks the fill factor of a table, which is the part of its leaf pages that the rows take. LMDB
 * merges a page only when it is three quarters empty, so scattered deletes lower the fill factor and
 * free nothing. Restoring the earlier one frees pages in proportion to what was deleted.
 */
export class PageFill {
  /** The space that the rows take in the leaves. The table updates it with each write. */
  rowBytes: number;
  readonly pageBytes: number;
  /** The highest `rowBytes` so far, and the highest fill factor since then. */
  #peakBytes: number;
  #peakFill = FILL_MIN;

  constructor(rowBytes: number, leaves: number, pageBytes: number) {
    this.rowBytes = rowBytes;
    this.pageBytes = pageBytes;
    // The file does not record its past, so sparse pages are attributed to deletes.
    this.#peakBytes = Math.max(rowBytes, FILL_MIN * leaves * (pageBytes - HEADER_BYTES));
    this.update(leaves);
  }

  /** Records the current number of leaves, and returns the plan for a copy that starts now. */
  update(leaves: number): FillPlan {
    const { rowBytes } = this;
    if (leaves === 0 || rowBytes <= 0) return { fill: FILL_MIN, rowBytes, leaves, gain: 0 };
    const fullPages = this.#toPages(rowBytes);
    const current = fullPages / leaves;
    this.#peakFill = rowBytes > this.#peakBytes ? current : Math.max(this.#peakFill, current);
    this.#peakBytes = Math.max(this.#peakBytes, rowBytes);
    // Full pages would all split at the next random inserts. So half of the unused space stays in
    // the pages for those, and half is freed for appended keys. A later copy can halve it again.
    const halfway = fullPages / ((fullPages + leaves) / 2);
    const restored = Math.min(this.#peakFill, Math.max(FILL_MIN, halfway));
    const gain = Math.max(0, leaves - Math.ceil(fullPages / restored));
    return { fill: gain > 0 ? Math.max(FILL_MIN, restored) : FILL_MIN, rowBytes, leaves, gain };
  }

  /** Lowers the aim if the sizes of the rows did not allow it, so that copies do not repeat in vain. */
  onCopied(plan: FillPlan, leaves: number): void {
    if (plan.leaves - leaves < plan.gain / 2)
      this.#peakFill = this.#toPages(plan.rowBytes) / leaves;
  }

  #toPages(rowBytes: number): number {
    return rowBytes / (this.pageBytes - HEADER_BYTES);
  }
}
