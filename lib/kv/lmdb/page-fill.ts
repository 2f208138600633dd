import { HEADER_BYTES } from './page-format.ts';

/**
 * The lowest fill factor that a defragmentation aims for. Random inserts leave about the same, so such
 * pages split no more often than those of any growing table.
 */
export const FILL_MIN = 2 / 3;
/** Sparse pages are worth merging only if that frees this part of them. */
export const REPACK_SHARE_MIN = 1 / 32;
/** LMDB merges a page below this fill factor, so new rows account for no more pages than that. */
const MERGE_FILL = 1 / 4;

/** The pages of a table, as LMDB reports them. */
type PageCounts = { readonly treeLeafPageCount: number; readonly overflowPages: number };

/** The fill factor for a copy of a table, and the state of the table for which it was chosen. */
export type FillPlan = {
  /** 0 if there is no gain, so that the copy keeps the leaves as they are. */
  readonly fill: number;
  readonly rowBytes: number;
  readonly leaves: number;
  /** The number of leaves that the copy would free. */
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
  /** The largest size of the rows so far, with their overflow pages, and the fill factor to restore. */
  #peakBytes: number;
  #peakFill = FILL_MIN;

  constructor(rowBytes: number, counts: PageCounts, pageBytes: number) {
    this.rowBytes = rowBytes;
    this.pageBytes = pageBytes;
    // The file does not record its past, so sparse pages are attributed to deletes.
    const assumed = FILL_MIN * counts.treeLeafPageCount * (pageBytes - HEADER_BYTES);
    this.#peakBytes = Math.max(rowBytes, assumed) + counts.overflowPages * pageBytes;
    this.update(counts);
  }

  /** Records the current numbers of pages, and returns the plan for a copy that starts now. */
  update({ treeLeafPageCount: leaves, overflowPages }: PageCounts): FillPlan {
    const { rowBytes } = this;
    const unchanged = { fill: 0, rowBytes, leaves, gain: 0 };
    if (leaves === 0 || rowBytes <= 0) return unchanged;
    const fullPages = this.#toPages(rowBytes);
    const bytes = rowBytes + overflowPages * this.pageBytes;
    // Growth lowers the aim only by the pages that the new rows account for. A few random inserts can
    // split all pages that were filled in key order, and that must not double the data permanently.
    const added = Math.min(fullPages, this.#toPages(Math.max(0, bytes - this.#peakBytes)));
    const expected = (fullPages - added) / this.#peakFill + added / MERGE_FILL;
    this.#peakFill = fullPages / Math.min(leaves, expected);
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    // Full pages would all split at the next random inserts. So half of the unused space stays in
    // the pages for those, and half is freed for appended keys. A later copy can halve it again.
    const halfway = fullPages / ((fullPages + leaves) / 2);
    const restored = Math.min(this.#peakFill, Math.max(FILL_MIN, halfway));
    const gain = leaves - Math.ceil(fullPages / restored);
    if (gain < leaves * REPACK_SHARE_MIN) return unchanged;
    return { fill: Math.max(FILL_MIN, restored), rowBytes, leaves, gain };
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
