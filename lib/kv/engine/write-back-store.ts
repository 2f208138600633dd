import { type FreeSpace, noSpaceError } from '../../storage/space/volume.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation, StorageError } from '../../util/errors.ts';
import { JournaledTable } from './journaled-table.ts';
import { Arena, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Table, Tables } from './store.ts';

export type WriteBackLimits = {
  /** Buffered writes are written back when they reach this many rows, or `bytes` bytes. */
  readonly rows: number;
  readonly bytes: number;
  /** The size of one memtable of a journaled table, which has a second one during a flush. */
  readonly generationBytes: number;
  /** The most that stays in memory while the disk is full. The default is `generationBytes`. */
  readonly deferredBytes?: number;
};

/**
 * A generation is one memtable of a journaled table. The larger it is, the more writes to a row or
 * a page share one flush. A node sets its size with `db.memtableBytes`.
 */
export const DEFAULT_LIMITS: WriteBackLimits = {
  rows: 1024,
  bytes: 1 << 20,
  generationBytes: 64 << 20,
  deferredBytes: 64 << 20,
};

/**
 * The number of rows flushed per row written, up to `WriteBackLimits.rows` per transaction. At this
 * rate a generation is released before the next one is full.
 */
const FLUSH_RATIO = 8;

/** A journal is large if it exceeds the size of this many write-backs. */
const LARGE_JOURNAL_WRITE_BACKS = 16;

/** The disk space that any transaction of the backing store may need, for its inner pages. */
const COMMIT_BYTES = 256 << 10;
/** The most that flushing one row adds to the file: its value, its leaf page and a page split. */
const FLUSHED_ROW_BYTES = 20 << 10;
/** The size of a flush step on a nearly full disk. Each step reuses the pages of earlier ones. */
const SMALL_FLUSH_ROWS = 16;
/** The ratio of the disk space that a write-back needs to the size of its rows. */
const WRITE_BACK_OVERHEAD = 1.5;

/**
 * A write-back cache that combines many transactions into one transaction of the backing store. A
 * row that is written repeatedly costs one write, and so does a page that many rows share. The
 * backing store lags behind, but is always consistent. After a crash, the missing writes are
 * replayed from the Raft log.
 *
 * While the disk is too full for a write-back, up to `deferredBytes` of writes stay in memory, so
 * that the node keeps applying entries and serving reads.
 *
 * A transaction that throws is not rolled back. Instead, the store rejects all further writes and
 * writes nothing back.
 */
export class WriteBackStore implements Tables {
  readonly #backing: Tables;
  readonly #limits: WriteBackLimits;
  readonly #space: FreeSpace | null;
  readonly #bufferedTables: BufferedTable[] = [];
  readonly #journaledTables: JournaledTable[] = [];
  readonly #shared: WriteBackState = {
    inTransaction: false,
    rows: 0,
    bytes: 0,
    arena: new Arena(),
  };
  /** The number of rows to flush, accumulated since the last flush step. */
  #rowsDue = 0;
  /** The latest `flush` callback passed to `transaction`. It runs before the next write-back. */
  #beforeWriteBack: (() => undefined) | null = null;
  #hasFailed = false;
  /** The error with which a transaction of the backing store failed, if one did. */
  #commitError: unknown = null;
  /** The number of checkpoints in progress. New writes must stay in memory during them. */
  #pauses = 0;
  #isClosed = false;

  /** @param space The disk of the backing store. If omitted, writes are never deferred. */
  constructor(backing: Tables, limits = DEFAULT_LIMITS, space: FreeSpace | null = null) {
    this.#space = space;
    this.#backing = backing;
    this.#limits = limits;
  }

  /** The size of the writes that are held only in memory. */
  get bufferedBytes(): number {
    return this.#shared.bytes;
  }

  /** The size of the journaled rows that have yet to be flushed. */
  get journalBytes(): number {
    return this.#journaledTables.reduce((sum, table) => sum + table.journalBytes, 0);
  }

  /** Whether a checkpoint would take long enough for `flushAhead` to be worthwhile. */
  get hasLargeJournal(): boolean {
    return this.journalBytes > LARGE_JOURNAL_WRITE_BACKS * this.#limits.bytes;
  }

  /** Whether rows were removed from a journaled table since the last checkpoint. */
  get hasUnflushedDeletes(): boolean {
    return this.#journaledTables.some((table) => table.hasDeletes);
  }

  open(name: string, drafts?: DraftMerger): Table {
    const backing = this.#backing.open(name);
    if (!drafts) {
      const table = new BufferedTable(backing, this.#shared);
      this.#bufferedTables.push(table);
      return table;
    }
    const journal = this.#backing.open(`${name} journal`);
    const { generationBytes } = this.#limits;
    const table = new JournaledTable(backing, journal, this.#shared, drafts, generationBytes);
    this.#journaledTables.push(table);
    return table;
  }

  transaction(work: () => undefined, flush?: () => undefined): void {
    const before = this.#shared.rows;
    this.#write(work);
    this.#beforeWriteBack = flush ?? this.#beforeWriteBack;
    if (this.#pauses > 0) return;
    const { rows, bytes } = this.#shared;
    this.#flushSome((rows - before) * FLUSH_RATIO);
    if (rows < this.#limits.rows && bytes < this.#limits.bytes) return;
    const hasSpace = this.#freeBytes >= this.#writeBackBytes;
    const { generationBytes, deferredBytes = generationBytes } = this.#limits;
    if (hasSpace || bytes >= deferredBytes) this.#writeBack();
  }

  /**
   * Flushes the current state to the backing store in small steps, and calls `onReady` when the
   * backing store holds exactly that state. Later writes stay in memory until then.
   *
   * @param pause Awaited between steps.
   * @throws {StorageError} FULL if the disk has no space for the next step. The store remains usable.
   */
  async checkpoint<T>(onReady: () => T, pause: () => Promise<void>): Promise<T> {
    if (this.#freeBytes < this.#writeBackBytes) this.#recountBufferedBytes();
    this.#requireSpace(this.#writeBackBytes);
    this.#writeBack();
    this.#pauses += 1;
    try {
      for (const table of this.#journaledTables) {
        table.hasDeletes = false;
        table.startFlush();
        await this.#finishFlush(table, pause);
      }
      return onReady();
    } finally {
      this.#pauses -= 1;
    }
  }

  /**
   * Flushes the current state while new writes are still written back. A `checkpoint` that
   * follows is then short. A long checkpoint accumulates a large backlog in memory, and writing
   * that backlog blocks the event loop.
   *
   * @param pause Awaited between steps.
   * @throws {StorageError} FULL, like `checkpoint`.
   */
  async flushAhead(pause: () => Promise<void>): Promise<void> {
    if (this.#freeBytes < this.#writeBackBytes) return;
    for (const table of this.#journaledTables) {
      this.#writeBack();
      table.startFlush();
      await this.#finishFlush(table, pause);
    }
  }

  async #finishFlush(table: JournaledTable, pause: () => Promise<void>): Promise<void> {
    // New writes can start one flush after another, so this waits only for the earlier ones.
    const end = table.journalEnd;
    while (table.isFlushing && (this.#pauses > 0 || table.journalStart < end)) {
      const rows = this.#affordableRows(this.#flushBatchRows);
      if (rows === 0) this.#requireSpace(flushBytes(SMALL_FLUSH_ROWS));
      this.#flush(table, rows || SMALL_FLUSH_ROWS);
      await pause();
      if (this.#isClosed) throw new InvariantViolation('the database was closed during a flush');
    }
  }

  /** Like `checkpoint`, but leaves the backing store unchanged until `work` has settled. */
  async freeze<T>(work: () => Promise<T>, pause: () => Promise<void>): Promise<T> {
    await this.checkpoint(() => (this.#pauses += 1), pause);
    try {
      return await work();
    } finally {
      this.#pauses -= 1;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    try {
      // Writes that do not fit on the disk are replayed from the log at the next start.
      if (!this.#hasFailed && this.#freeBytes >= this.#writeBackBytes) this.#writeBack();
    } finally {
      await this.#backing.close();
    }
  }

  get #freeBytes(): number {
    return this.#space?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  get #writeBackBytes(): number {
    return COMMIT_BYTES + this.#shared.bytes * WRITE_BACK_OVERHEAD;
  }

  /**
   * Stops counting the buffered rows that were since overwritten or removed. Otherwise, deletes could
   * never make a deferred write-back fit.
   */
  #recountBufferedBytes(): void {
    if (this.#beforeWriteBack) this.#write(this.#beforeWriteBack);
    const tables = [...this.#bufferedTables, ...this.#journaledTables];
    this.#shared.bytes = tables.reduce((sum, table) => sum + table.pendingBytes, 0);
  }

  /** Returns how many of `rows` the disk has space to flush in one step. */
  #affordableRows(rows: number): number {
    const free = this.#freeBytes;
    if (free >= flushBytes(rows)) return rows;
    return free >= flushBytes(SMALL_FLUSH_ROWS) ? SMALL_FLUSH_ROWS : 0;
  }

  #requireSpace(bytes: number): void {
    if (this.#space?.ensureFree(bytes, 'database') === false) {
      throw noSpaceError('flush the database', this.#space);
    }
  }

  #writeBack(): void {
    if (this.#beforeWriteBack) this.#write(this.#beforeWriteBack);
    this.#beforeWriteBack = null;
    if (this.#shared.rows === 0) return;
    this.#commit(
      [...this.#bufferedTables, ...this.#journaledTables].map((table) => () => table.write()),
    );
    this.#shared.rows = 0;
    this.#shared.bytes = 0;
  }

  /**
   * The number of rows per flush step. A step is about a millisecond of LMDB work on a large
   * database, which keeps the event loop responsive.
   */
  get #flushBatchRows(): number {
    return this.#limits.rows / 2;
  }

  #flushSome(rows: number): void {
    const table = this.#journaledTables.find(({ isFlushing }) => isFlushing);
    this.#rowsDue = table ? this.#rowsDue + rows : 0;
    if (!table || this.#rowsDue < this.#flushBatchRows) return;
    const affordable = this.#affordableRows(Math.min(this.#rowsDue, this.#limits.rows));
    if (affordable > 0) this.#flush(table, affordable);
    this.#rowsDue = 0;
  }

  #flush(table: JournaledTable, rows: number): void {
    this.#commit([() => table.flush(rows)]);
  }

  /** Runs one transaction of the backing store. After a failure, nothing more is written back. */
  #commit(writes: readonly (() => OnCommit)[]): void {
    if (this.#commitError !== null) throw this.#commitError;
    let callbacks: readonly OnCommit[] = [];
    this.#hasFailed = true;
    try {
      this.#backing.transaction(() => {
        callbacks = writes.map((work) => work());
      });
    } catch (error) {
      this.#commitError = error;
      throw error;
    }
    this.#hasFailed = false;
    for (const onCommit of callbacks) onCommit();
  }

  #write(work: () => undefined): void {
    assert(!this.#shared.inTransaction, 'transactions cannot be nested');
    // The caller of a failed checkpoint may have carried on, so the cause is reported again.
    if (this.#commitError instanceof StorageError) throw this.#commitError;
    assert(!this.#hasFailed, 'cannot write after a failed transaction');
    this.#hasFailed = true;
    this.#shared.inTransaction = true;
    try {
      work();
      this.#hasFailed = false;
    } finally {
      this.#shared.inTransaction = false;
    }
  }
}

function flushBytes(rows: number): number {
  return COMMIT_BYTES + rows * FLUSHED_ROW_BYTES;
}

/** A table that buffers its writes in memory until the next write-back. */
class BufferedTable extends OverlayTable {
  protected readonly layers: readonly [Memtable];

  constructor(backing: Table, shared: WriteBackState) {
    super(backing, shared);
    this.layers = [new Memtable(shared.arena)];
  }

  /** The size of the rows that the next `write` will store. */
  get pendingBytes(): number {
    const [memtable] = this.layers;
    const sizeOf = (row: number): number =>
      memtable.keyBytes(row) + Math.max(0, memtable.valueBytes(row));
    return memtable.sortedRows.reduce((sum, row) => sum + sizeOf(row), 0);
  }

  /** Writes the buffered rows. Must be called inside a transaction of the backing store. */
  write(): OnCommit {
    const [memtable] = this.layers;
    for (const row of memtable.sortedRows) {
      const value = memtable.valueOf(row);
      if (value) this.backing.put(memtable.keyOf(row), value);
      else this.backing.remove(memtable.keyOf(row));
    }
    return () => {
      if (memtable.size > 0) memtable.clear();
    };
  }
}
