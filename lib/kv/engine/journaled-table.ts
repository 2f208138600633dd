import { Journal } from './journal.ts';
import { type Arena, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Row, Table } from './store.ts';

/** A memtable and the part of the journal that is needed until the memtable is flushed. */
type Generation = {
  readonly memtable: Memtable;
  firstBatch: number;
  /** The size of its journal batches. This exceeds the memtable size if rows were overwritten. */
  journalBytes: number;
};

/** The progress of flushing the oldest generation. */
type Flush = {
  /** The row numbers in key order. The first `flushed` of them are in the backing table. */
  readonly order: Int32Array;
  flushed: number;
  /** After the flush, the journal is needed from this batch on, and `journalBytes` are obsolete. */
  readonly firstBatch: number;
  readonly journalBytes: number;
};

/**
 * A write buffer for a large table with random writes. Writing straight to LMDB would dirty one
 * page per row, so rows go to a memtable and an append-only journal, which is stored with each
 * transaction of the backing store.
 *
 * The rows are later flushed in key order, a few per transaction. A flush starts when the memtable
 * or the journal is full, or for a checkpoint. Opening the table replays the journal, whose rows
 * take precedence over those in the backing table.
 */
export class JournaledTable extends OverlayTable {
  readonly #journal: Journal;
  readonly #arena: Arena;
  readonly #maxBytes: number;
  /** Newest first. All but the newest are being flushed or waiting to be flushed. */
  #generations: Generation[];
  #flush: Flush | null = null;
  /** Whether the newest generation must be flushed too. */
  #isFlushDue = false;
  /**
   * Rows with large values, which are written through to the backing table in the next transaction.
   */
  readonly #largeRows = new Set<number>();
  /** Cleared memtables, kept so that their grown arrays can be reused. */
  readonly #spareMemtables: Memtable[] = [];
  /** Whether a row was removed since this was last reset. A replayed journal may hold tombstones. */
  hasDeletes: boolean;
  protected layers: readonly [Memtable, ...Memtable[]];

  /** @param maxBytes The size limit of one generation. */
  constructor(
    backing: Table,
    journal: Table,
    shared: WriteBackState,
    drafts: DraftMerger,
    maxBytes: number,
  ) {
    super(backing, shared, drafts);
    this.#journal = new Journal(journal, shared.arena);
    this.#arena = shared.arena;
    this.#maxBytes = maxBytes;
    const memtable = new Memtable(shared.arena, drafts);
    const journalBytes = this.#journal.replay(memtable);
    this.#generations = [{ memtable, firstBatch: this.#journal.first, journalBytes }];
    this.hasDeletes = journalBytes > 0;
    memtable.seal();
    this.layers = [memtable];
    // Flush the replayed rows as they are. Some may already be in the backing table, and updating
    // such a draft in place would count its earlier writes twice.
    this.startFlush();
  }

  protected override onWrite(row: number): void {
    if (!this.#journal.add(this.layers[0], row)) this.#largeRows.add(row);
    else if (this.#largeRows.size > 0) this.#largeRows.delete(row);
  }

  override remove(key: Uint8Array): void {
    this.hasDeletes = true;
    super.remove(key);
  }

  /** The size of the journaled rows that have yet to be flushed. */
  get journalBytes(): number {
    return this.#generations.reduce((sum, { journalBytes }) => sum + journalBytes, 0);
  }

  /** The number of the oldest journal batch. Earlier ones have been flushed and removed. */
  get journalStart(): number {
    return this.#journal.first;
  }

  /** The number of the next journal batch. */
  get journalEnd(): number {
    return this.#journal.next;
  }

  /** The size of the rows that the next `write` will store. */
  get pendingBytes(): number {
    const { memtable } = this.#newest;
    let { bytes } = this.#journal;
    for (const row of this.#largeRows) bytes += memtable.valueBytes(row);
    return bytes;
  }

  /** Whether `flush` has work left. */
  get isFlushing(): boolean {
    const hasObsoleteBatches = this.#journal.first < this.#oldest.firstBatch;
    return this.#generations.length > 1 || this.#isFlushDue || hasObsoleteBatches;
  }

  /**
   * Stores recent writes in the journal. Must be called inside a transaction of the backing store.
   */
  write(): OnCommit {
    const { memtable } = this.#newest;
    const { bytes } = this.#journal;
    const onCommit = this.#journal.write();
    for (const row of this.#largeRows) {
      const key = memtable.keyOf(row);
      this.backing.put(key, this.resolveDraft(key, memtable.valueOf(row)) as Buffer);
    }
    return () => {
      onCommit();
      this.#newest.journalBytes += bytes;
      for (const row of [...this.#largeRows].reverse()) {
        const key = Buffer.from(memtable.keyOf(row));
        for (const layer of this.layers) layer.markWrittenThrough(key);
      }
      this.#largeRows.clear();
      memtable.seal();
      memtable.updateIndex();
      // The journal size counts too: an overwritten row is flushed once, but every write to it is
      // replayed at startup.
      const isFull = Math.max(memtable.bytes, this.#newest.journalBytes) >= this.#maxBytes;
      if (isFull && this.#generations.length === 1 && !this.#isFlushDue) this.startFlush();
    };
  }

  /**
   * Starts flushing the current contents. A memtable that is at most three quarters full stays in
   * use, so that frequently written rows remain in memory. Otherwise a new generation starts, and
   * the old one is released after its flush.
   */
  startFlush(): void {
    const { memtable } = this.#newest;
    if (memtable.size === 0) return;
    this.#isFlushDue = memtable.bytes * 4 <= this.#maxBytes * 3;
    this.#flush = null;
    memtable.preserveSealed(this.#isFlushDue);
    if (this.#isFlushDue) return;
    const next = this.#spareMemtables.pop() ?? new Memtable(this.#arena, this.drafts);
    this.#generations.unshift({ memtable: next, firstBatch: this.#journal.next, journalBytes: 0 });
    this.layers = [next, ...this.layers];
  }

  /** Flushes up to `maxRows` rows. Must be called inside a transaction of the backing store. */
  flush(maxRows: number): OnCommit {
    const { memtable, firstBatch, journalBytes } = this.#oldest;
    const onTruncated = this.#journal.truncate(firstBatch);
    if (this.#generations.length === 1 && !this.#isFlushDue) return onTruncated;
    this.#flush ??= {
      order: memtable.sortedRows,
      flushed: 0,
      firstBatch: this.#journal.next,
      journalBytes,
    };
    const flush = this.#flush;
    const { next, end } = selectUnflushed(memtable, flush, maxRows);
    if (next.length > 0) this.#flushRows(memtable, next);
    return () => {
      onTruncated();
      for (const row of next) memtable.markFlushed(row);
      flush.flushed = end;
      if (flush.flushed === flush.order.length) this.#finishFlush(flush);
    };
  }

  /** Writes the given rows, which are in key order, to the backing table. */
  #flushRows(memtable: Memtable, rowIds: Int32Array): void {
    const { backing, drafts } = this;
    const [first, last] = [rowIds[0], rowIds.at(-1)] as [number, number];
    const following = rowsAfterGap(backing, memtable.keyOf(first), memtable.keyOf(last));
    for (const { key } of following ?? []) backing.remove(key);
    memtable.prefetchRows(rowIds);
    for (const row of rowIds) {
      const value = memtable.valueToFlush(row);
      if (value === undefined) continue;
      const key = memtable.keyOf(row);
      if (value && drafts?.isDraft(value, 0))
        drafts.finish(value, following ? null : backing.get(key));
      if (value) backing.put(key, value);
      else backing.remove(key);
    }
    for (const { key, value } of following ?? []) backing.put(key, value);
  }

  #finishFlush({ firstBatch, journalBytes }: Flush): void {
    const oldest = this.#oldest;
    this.#flush = null;
    if (this.#generations.length === 1) {
      this.#isFlushDue = false;
      oldest.memtable.preserveSealed(false);
      oldest.firstBatch = firstBatch;
      oldest.journalBytes -= journalBytes;
      return;
    }
    this.#generations.pop();
    oldest.memtable.clear();
    this.#spareMemtables.push(oldest.memtable);
    const [newest, ...older] = this.layers;
    this.layers = [newest, ...older.slice(0, -1)];
  }

  get #newest(): Generation {
    return this.#generations[0] as Generation;
  }

  get #oldest(): Generation {
    return this.#generations.at(-1) as Generation;
  }
}

/** Skipping a row that is already flushed costs less than this fraction of flushing one. */
const SKIPPED_ROW_COST = 1 / 32;

/** Returns the rows for the next step of a flush, and the position in its order after them. */
function selectUnflushed(memtable: Memtable, { order, flushed }: Flush, maxRows: number) {
  const rows = new Int32Array(maxRows);
  const limit = Math.min(order.length, flushed + maxRows / SKIPPED_ROW_COST);
  let count = 0;
  let end = flushed;
  for (; end < limit && count < maxRows; end += 1) {
    const row = order[end] as number;
    if (!memtable.isFlushed(row)) rows[count++] = row;
  }
  return { next: rows.subarray(0, count), end };
}

/** Half of an LMDB page, which is 4 KiB on most hosts. */
const MAX_FOLLOWING_BYTES = 2048;

/**
 * Returns the rows that follow the range `first` to `last`, or null if the table has a key in that
 * range.
 *
 * LMDB fills a page completely when rows are appended to it, but splits it in half on any other
 * insert. Sequential keys would therefore leave every page half empty, unless the following rows
 * are removed during the insert.
 */
function rowsAfterGap(table: Table, first: Buffer, last: Buffer): readonly Row[] | null {
  const [next] = table.keys(first, null);
  if (next && next.compare(last) <= 0) return null;
  const following: Row[] = [];
  let bytes = 0;
  for (const row of table.rows(first, null)) {
    bytes += row.key.length + row.value.length;
    if (bytes > MAX_FOLLOWING_BYTES) break;
    following.push(row);
  }
  return following;
}
