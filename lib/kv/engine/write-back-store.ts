import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import { JournaledTable } from './journaled-table.ts';
import { Arena, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Table, Tables } from './store.ts';

export type WriteBackLimits = {
  /** Buffered writes are written back when they reach this many rows, or `bytes` bytes. */
  readonly rows: number;
  readonly bytes: number;
  /** The memtable size of a journaled table. The table uses little more memory than this. */
  readonly generationBytes: number;
};

/**
 * A generation is one memtable of a journaled table. The larger it is, the more of its rows share a
 * page when they are flushed. This size
 * holds all writes between two snapshots of a large database, so they are flushed only once, for
 * the next snapshot.
 */
const DEFAULT_LIMITS: WriteBackLimits = { rows: 1024, bytes: 1 << 20, generationBytes: 64 << 20 };

/**
 * The number of rows flushed per row written. At this rate a generation is released long before the
 * next one is full, so one generation can use nearly the whole memory budget.
 */
const FLUSH_RATIO = 8;

/**
 * A write-back cache that combines many transactions into one transaction of the backing store. A
 * row that is written repeatedly costs one write, and so does a page that many rows share. The
 * backing store lags behind, but is always consistent. After a crash, the missing writes are
 * replayed from the Raft log.
 *
 * A transaction that throws is not rolled back. Instead, the store rejects all further writes and
 * writes nothing back.
 */
export class WriteBackStore implements Tables {
  readonly #backing: Tables;
  readonly #limits: WriteBackLimits;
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
  /** True during a checkpoint, when new writes must stay in memory. */
  #isWriteBackPaused = false;
  #isClosed = false;

  constructor(backing: Tables, limits = DEFAULT_LIMITS) {
    this.#backing = backing;
    this.#limits = limits;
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
    if (this.#isWriteBackPaused) return;
    const { rows, bytes } = this.#shared;
    this.#flushSome((rows - before) * FLUSH_RATIO);
    if (rows >= this.#limits.rows || bytes >= this.#limits.bytes) this.#writeBack();
  }

  /**
   * Flushes the current state to the backing store in small steps, and calls `onReady` when the
   * backing store holds exactly that state. Later writes stay in memory until then.
   *
   * @param pause Awaited between steps.
   */
  async checkpoint<T>(onReady: () => T, pause: () => Promise<void>): Promise<T> {
    this.#writeBack();
    this.#isWriteBackPaused = true;
    try {
      for (const table of this.#journaledTables) {
        table.startFlush();
        while (table.isFlushing) {
          this.#flush(table, this.#flushBatchRows);
          await pause();
          if (this.#isClosed)
            throw new InvariantViolation('the database was closed during a checkpoint');
        }
      }
      return onReady();
    } finally {
      this.#isWriteBackPaused = false;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    try {
      if (!this.#hasFailed) this.#writeBack();
    } finally {
      await this.#backing.close();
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
    this.#flush(table, Math.min(this.#rowsDue, this.#limits.rows));
    this.#rowsDue = 0;
  }

  #flush(table: JournaledTable, rows: number): void {
    this.#commit([() => table.flush(rows)]);
  }

  /** Runs one transaction of the backing store. After a failure, nothing more is written back. */
  #commit(writes: readonly (() => OnCommit)[]): void {
    let callbacks: readonly OnCommit[] = [];
    this.#hasFailed = true;
    this.#backing.transaction(() => {
      callbacks = writes.map((work) => work());
    });
    this.#hasFailed = false;
    for (const onCommit of callbacks) onCommit();
  }

  #write(work: () => undefined): void {
    assert(!this.#shared.inTransaction, 'transactions cannot be nested');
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

/** A table that buffers its writes in memory until the next write-back. */
class BufferedTable extends OverlayTable {
  protected readonly layers: readonly [Memtable];

  constructor(backing: Table, shared: WriteBackState) {
    super(backing, shared);
    this.layers = [new Memtable(shared.arena)];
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
