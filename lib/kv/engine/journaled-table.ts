import { Journal } from './journal.ts';
import { type Arena, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Row, Table } from './store.ts';

/** Rows in memory, and what of the journal they need until they are in the table. */
type Generation = {
  readonly memtable: Memtable;
  /** The first run. */
  firstBatch: number;
  /** Of all runs: more than the rows have if these were written again and again. */
  journalBytes: number;
};

/** The oldest generation on its way into the table. */
type Flush = {
  /** Its rows by their keys, and how many of them are there. */
  readonly order: Int32Array;
  flushed: number;
  /** What of the journal it needs afterwards, and what not. */
  readonly firstBatch: number;
  readonly journalBytes: number;
};

/**
 * A table of many rows, those that are written together lying anywhere among them: in LMDB each would cost a page.
 * So what is written stays in memory, and is appended to a journal with each transaction below. Now and then the rows
 * are folded into the table in the order of their keys, some with each transaction: once they fill their memory, which
 * the next generation of them needs then, once the journal is long, or when the table has to be whole. Whoever opens
 * the tables reads the journal: a row there counts before the same in the table.
 */
export class JournaledTable extends OverlayTable {
  readonly #journal: Journal;
  readonly #arena: Arena;
  readonly #maxBytes: number;
  /** The newest first; all but that one are being folded, or wait for it. */
  #generations: Generation[];
  #flush: Flush | null = null;
  /** The newest is to be folded too. */
  #isFlushDue = false;
  /** Rows with a large value that go to the table with the next transaction. */
  readonly #largeRows = new Set<number>();
  /** Empty, at the size that they have grown to. */
  readonly #spareMemtables: Memtable[] = [];
  protected layers: readonly [Memtable, ...Memtable[]];

  /** @param bytesMax of a generation. */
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
    memtable.seal();
    this.layers = [memtable];
    // some may be in the table already, and a draft that is revised here would count what it stands for twice
    this.startFlush();
  }

  protected override onWrite(row: number): void {
    if (!this.#journal.add(this.layers[0], row)) this.#largeRows.add(row);
    else if (this.#largeRows.size > 0) this.#largeRows.delete(row);
  }

  /** Whether there is anything left for `fold` to do. */
  get isFlushing(): boolean {
    const hasObsoleteBatches = this.#journal.first < this.#oldest.firstBatch;
    return this.#generations.length > 1 || this.#isFlushDue || hasObsoleteBatches;
  }

  /** Within a transaction below: adds what was written to the journal. */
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
      // what was written again and again is folded once, but whoever opens the tables reads all of it
      const isFull = Math.max(memtable.bytes, this.#newest.journalBytes) >= this.#maxBytes;
      if (isFull && this.#generations.length === 1 && !this.#isFlushDue) this.startFlush();
    };
  }

  /**
   * Everything is to be folded as it is now. Rows that leave room for as many again stay where they are: so what is
   * written again and again is found at once. Others leave memory when they are folded, and a new generation begins.
   */
  startFlush(): void {
    const { memtable } = this.#newest;
    if (memtable.size === 0) return;
    this.#isFlushDue = memtable.bytes * 2 <= this.#maxBytes;
    this.#flush = null;
    memtable.preserveSealed(this.#isFlushDue);
    if (this.#isFlushDue) return;
    const next = this.#spareMemtables.pop() ?? new Memtable(this.#arena, this.drafts);
    this.#generations.unshift({ memtable: next, firstBatch: this.#journal.next, journalBytes: 0 });
    this.layers = [next, ...this.layers];
  }

  /** Within a transaction below: brings up to `rowsMax` rows into the table. */
  flush(maxRows: number): OnCommit {
    const { memtable, firstBatch, journalBytes } = this.#oldest;
    const removed = this.#journal.truncate(firstBatch);
    if (this.#generations.length === 1 && !this.#isFlushDue) return removed;
    this.#flush ??= {
      order: memtable.sortedRows,
      flushed: 0,
      firstBatch: this.#journal.next,
      journalBytes,
    };
    const flush = this.#flush;
    const next = flush.order.subarray(flush.flushed, flush.flushed + maxRows);
    if (next.length > 0) this.#flushRows(memtable, next);
    return () => {
      removed();
      for (const row of next) memtable.markFlushed(row);
      flush.flushed += next.length;
      if (flush.flushed === flush.order.length) this.#finishFlush(flush);
    };
  }

  /** Brings these rows, which are in the order of their keys, into the table. */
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

/** Half a page of LMDB, which has 4 KiB on most machines. */
const FOLLOWING_BYTES = 2048;

/**
 * The rows that come next in a table that has no key from `first` to `last`; null if it has one. LMDB fills a page
 * that grows at its end, and cuts any other in halves: so keys that count up would leave half of each page empty,
 * unless the rows behind them are out of the way meanwhile.
 */
function rowsAfterGap(table: Table, first: Buffer, last: Buffer): readonly Row[] | null {
  const [next] = table.keys(first, null);
  if (next && next.compare(last) <= 0) return null;
  const following: Row[] = [];
  let bytes = 0;
  for (const row of table.rows(first, null)) {
    bytes += row.key.length + row.value.length;
    if (bytes > FOLLOWING_BYTES) break;
    following.push(row);
  }
  return following;
}
