import { compareSlices } from './byte-slice.ts';
import type { Memtable } from './memtable.ts';
import { createScannedRow } from './scan.ts';
import type { DraftMerger, RangeBounds, RowVisitor, ScannedRow } from './store.ts';

/** Adds the rows of a memtable to a scan of the layers below it, and applies its tombstones. */
export class MemtableMerge {
  readonly #memtable: Memtable;
  readonly #drafts: DraftMerger | null;
  readonly #visit: RowVisitor;
  readonly #rows: Iterator<number>;
  readonly #sign: number;
  /** The next row of the memtable, unless `#isDone`. */
  readonly #row = createScannedRow();
  #isDone = false;

  constructor(
    memtable: Memtable,
    drafts: DraftMerger | null,
    [from, to, order]: RangeBounds,
    visit: RowVisitor,
  ) {
    this.#memtable = memtable;
    this.#drafts = drafts;
    this.#visit = visit;
    this.#rows = memtable.between(from, to, order === 'descending')[Symbol.iterator]();
    this.#sign = order === 'descending' ? -1 : 1;
    this.#advance();
  }

  /** Receives the rows of the layers below. */
  readonly visitLower: RowVisitor = (lower) => {
    while (!this.#isDone) {
      const comparison = this.#sign * compareSlices(lower.key, this.#row.key);
      if (comparison < 0) break;
      if (comparison === 0) return this.#visitOwn(lower);
      if (!this.#visitOwn(null)) return false;
    }
    return this.#visit(lower);
  };

  /** Visits the rows that follow the last one of the layers below. */
  finish(): boolean {
    while (!this.#isDone) if (!this.#visitOwn(null)) return false;
    return true;
  }

  /** @param replaced The row of the backing table with the same key, which a draft needs. */
  #visitOwn(replaced: ScannedRow | null): boolean {
    const { value, valueBytes } = this.#row;
    if (valueBytes >= 0) {
      if (this.#drafts?.isDraft(value.bytes as Buffer, value.start))
        this.#drafts.finish(value.view, replaced?.value.view ?? null);
      if (!this.#visit(this.#row)) return false;
    }
    this.#advance();
    return true;
  }

  #advance(): void {
    const next = this.#rows.next();
    if (next.done) this.#isDone = true;
    else this.#memtable.locate(next.value, this.#row);
  }
}
