import type { Memtable } from './memtable.ts';
import type { OnCommit } from './overlay-table.ts';
import type { DraftMerger, Row, Table } from './store.ts';

/** A step ends after writing this many bytes. */
const STEP_BYTES = 1 << 20;
/** Skipping a row that is not due costs less than this fraction of flushing one. */
const SKIPPED_ROW_COST = 1 / 32;
/** Half of an LMDB page, which is 4 KiB on most hosts. */
const MAX_FOLLOWING_BYTES = 2048;

/**
 * Writes the rows that a memtable holds now to the backing table, in key order and in steps. The
 * memtable may change between the steps. A row that is written again meanwhile is flushed with its
 * latest value. Skipping it would leave a gap, and filling that later would split a full page.
 */
export class MemtableFlush {
  readonly memtable: Memtable;
  readonly #backing: Table;
  readonly #drafts: DraftMerger;
  readonly #rowCount: number;
  #visitedRows = 0;
  /** The key at which the next step starts, or null before the first step. */
  #from: Buffer | null = null;
  #isDone = false;

  constructor(memtable: Memtable, backing: Table, drafts: DraftMerger) {
    this.memtable = memtable;
    this.#backing = backing;
    this.#drafts = drafts;
    this.#rowCount = memtable.size;
    memtable.seal();
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  /** An estimate from 0 to 1. */
  get progress(): number {
    return Math.min(1, this.#visitedRows / Math.max(1, this.#rowCount));
  }

  /** Flushes up to `maxRows` rows. Must be called inside a transaction of the backing store. */
  step(maxRows: number): OnCommit {
    const { memtable } = this;
    const due: number[] = [];
    let next: Buffer | null = null;
    let visited = 0;
    let bytes = 0;
    for (const row of memtable.between(this.#from, null)) {
      if (due.length === maxRows || bytes >= STEP_BYTES || visited * SKIPPED_ROW_COST >= maxRows) {
        next = Buffer.from(memtable.keyOf(row));
        break;
      }
      visited += 1;
      if (!memtable.isDue(row)) continue;
      due.push(row);
      bytes += memtable.valueBytes(row);
    }
    if (due.length > 0) this.#writeRows(Int32Array.from(due));
    return () => {
      for (const row of due) memtable.markFlushed(row);
      this.#visitedRows += visited;
      this.#from = next;
      this.#isDone = next === null;
    };
  }

  /** Writes the given rows, which are in key order, to the backing table. */
  #writeRows(rows: Int32Array): void {
    const [memtable, backing, drafts] = [this.memtable, this.#backing, this.#drafts];
    const [first, last] = [rows[0], rows.at(-1)] as [number, number];
    const following = rowsAfterGap(backing, memtable.keyOf(first), memtable.keyOf(last));
    for (const { key } of following ?? []) backing.remove(key);
    memtable.prefetchRows(rows);
    for (const row of rows) {
      const key = memtable.keyOf(row);
      const value = memtable.valueOf(row) as Buffer;
      if (drafts.isDraft(value, 0)) {
        drafts.finish(value, following ? null : (backing.peek(key)?.head ?? null));
      }
      backing.put(key, value);
    }
    for (const { key, value } of following ?? []) backing.put(key, value);
  }
}

/**
 * Returns the rows that follow the range `first` to `last`, or null if the table has a key in that
 * range.
 *
 * LMDB fills a page completely when rows are appended to it, but splits it in half on any other
 * insert. Sequential keys would therefore leave every page half empty, unless the following rows
 * are removed during the insert.
 */
function rowsAfterGap(table: Table, first: Buffer, last: Buffer): readonly Row[] | null {
  const following: Row[] = [];
  let bytes = 0;
  for (const key of table.keys(first, null)) {
    if (key.compare(last) <= 0) return null;
    bytes += key.length + (table.peek(key)?.length ?? 0);
    if (bytes > MAX_FOLLOWING_BYTES) break;
    following.push({ key, value: Buffer.from(table.get(key) as Buffer) });
  }
  return following;
}
