import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import { JournaledTable } from './journaled-table.ts';
import { Arena, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Table, Tables } from './store.ts';

export type WriteBackLimits = {
  /** How much is kept back at most: about so many rows, and about so many bytes. */
  readonly rows: number;
  readonly bytes: number;
  /** Of rows of a table that is spread, until they are folded into it; little more than that is in memory. */
  readonly generationBytes: number;
};

/**
 * The larger a generation is, the more of its rows share a page of the table. All that is written between two snapshots
 * of a large database fits into this, so that it is folded once, for the next of them.
 */
const LIMITS: WriteBackLimits = { rows: 1024, bytes: 1 << 20, generationBytes: 64 << 20 };

/**
 * For each row that is written so many are folded: then a generation leaves memory long before the next is full, and
 * that can be as large as two that take turns.
 */
const FLUSH_RATIO = 8;

/**
 * Tables that take writes in memory, and hand many transactions on as one: what is written again and again
 * costs the store below one write, and so does a page that many rows share. The store is then behind what is
 * read here, but always whole; what it lacks when the process dies is still in the log.
 *
 * A transaction that throws is not undone: from then on nothing is handed on, nor written.
 */
export class WriteBackStore implements Tables {
  readonly #backing: Tables;
  readonly #limits: WriteBackLimits;
  readonly #tables: BufferedTable[] = [];
  readonly #journaled: JournaledTable[] = [];
  readonly #shared: WriteBackState = {
    inTransaction: false,
    rows: 0,
    bytes: 0,
    arena: new Arena(),
  };
  /** Rows that are to be folded for those written since some were. */
  #rowsDue = 0;
  #flushCaller: (() => undefined) | null = null;
  #hasFailed = false;
  /** What is written stays here for now. */
  #isWriteBackPaused = false;
  #isClosed = false;

  constructor(backing: Tables, limits = LIMITS) {
    this.#backing = backing;
    this.#limits = limits;
  }

  open(name: string, drafts?: DraftMerger): Table {
    const backing = this.#backing.open(name);
    if (!drafts) {
      const table = new BufferedTable(backing, this.#shared);
      this.#tables.push(table);
      return table;
    }
    const journal = this.#backing.open(`${name} journal`);
    const { generationBytes } = this.#limits;
    const table = new JournaledTable(backing, journal, this.#shared, drafts, generationBytes);
    this.#journaled.push(table);
    return table;
  }

  transaction(work: () => undefined, flush?: () => undefined): void {
    const before = this.#shared.rows;
    this.#write(work);
    this.#flushCaller = flush ?? this.#flushCaller;
    if (this.#isWriteBackPaused) return;
    const { rows, bytes } = this.#shared;
    this.#flushSome((rows - before) * FLUSH_RATIO);
    if (rows >= this.#limits.rows || bytes >= this.#limits.bytes) this.#writeBack();
  }

  /**
   * Brings the store below to where these tables are now, some at a time, and calls `look` when it is exactly
   * there. What is written meanwhile stays in memory until then.
   *
   * @param pause waited for between two parts.
   */
  async checkpoint<T>(onReady: () => T, pause: () => Promise<void>): Promise<T> {
    this.#writeBack();
    this.#isWriteBackPaused = true;
    try {
      for (const table of this.#journaled) {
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
    if (this.#flushCaller) this.#write(this.#flushCaller);
    this.#flushCaller = null;
    if (this.#shared.rows === 0) return;
    this.#commit([...this.#tables, ...this.#journaled].map((table) => () => table.write()));
    this.#shared.rows = 0;
    this.#shared.bytes = 0;
  }

  /** A millisecond of LMDB where a database is large, so that the loop stays responsive. */
  get #flushBatchRows(): number {
    return this.#limits.rows / 2;
  }

  #flushSome(rows: number): void {
    const table = this.#journaled.find(({ isFlushing }) => isFlushing);
    this.#rowsDue = table ? this.#rowsDue + rows : 0;
    if (!table || this.#rowsDue < this.#flushBatchRows) return;
    this.#flush(table, Math.min(this.#rowsDue, this.#limits.rows));
    this.#rowsDue = 0;
  }

  #flush(table: JournaledTable, rows: number): void {
    this.#commit([() => table.flush(rows)]);
  }

  /** A transaction below; when one has failed, what is here goes there no more. */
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

/** A table whose rows are in memory until the next transaction below. */
class BufferedTable extends OverlayTable {
  protected readonly layers: readonly [Memtable];

  constructor(backing: Table, shared: WriteBackState) {
    super(backing, shared);
    this.layers = [new Memtable(shared.arena)];
  }

  /** Within a transaction below. */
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
