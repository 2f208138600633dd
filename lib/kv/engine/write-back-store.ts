import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import { SpreadTable } from './journaled-table.ts';
import { Blocks, Rows } from './memtable.ts';
import { type Done, LayeredTable, type Stage } from './overlay-table.ts';
import type { Drafts, Table, Tables } from './store.ts';

export type StageLimits = {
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
const LIMITS: StageLimits = { rows: 1024, bytes: 1 << 20, generationBytes: 64 << 20 };

/**
 * For each row that is written so many are folded: then a generation leaves memory long before the next is full, and
 * that can be as large as two that take turns.
 */
const FOLD_PACE = 8;

/**
 * Tables that take writes in memory, and hand many transactions on as one: what is written again and again
 * costs the store below one write, and so does a page that many rows share. The store is then behind what is
 * read here, but always whole; what it lacks when the process dies is still in the log.
 *
 * A transaction that throws is not undone: from then on nothing is handed on, nor written.
 */
export class StagedTables implements Tables {
  readonly #below: Tables;
  readonly #limits: StageLimits;
  readonly #tables: StagedTable[] = [];
  readonly #spread: SpreadTable[] = [];
  readonly #stage: Stage = { isOpen: false, rows: 0, bytes: 0, memory: new Blocks() };
  /** Rows that are to be folded for those written since some were. */
  #due = 0;
  #settle: (() => undefined) | null = null;
  #isBroken = false;
  /** What is written stays here for now. */
  #isHeld = false;
  #isClosed = false;

  constructor(below: Tables, limits = LIMITS) {
    this.#below = below;
    this.#limits = limits;
  }

  open(name: string, drafts?: Drafts): Table {
    const below = this.#below.open(name);
    if (!drafts) {
      const table = new StagedTable(below, this.#stage);
      this.#tables.push(table);
      return table;
    }
    const journal = this.#below.open(`${name} journal`);
    const { generationBytes } = this.#limits;
    const table = new SpreadTable(below, journal, this.#stage, drafts, generationBytes);
    this.#spread.push(table);
    return table;
  }

  transaction(work: () => undefined, settle?: () => undefined): void {
    const before = this.#stage.rows;
    this.#write(work);
    this.#settle = settle ?? this.#settle;
    if (this.#isHeld) return;
    const { rows, bytes } = this.#stage;
    this.#foldSome((rows - before) * FOLD_PACE);
    if (rows >= this.#limits.rows || bytes >= this.#limits.bytes) this.#handOn();
  }

  /**
   * Brings the store below to where these tables are now, some at a time, and calls `look` when it is exactly
   * there. What is written meanwhile stays in memory until then.
   *
   * @param pause waited for between two parts.
   */
  async whole<T>(look: () => T, pause: () => Promise<void>): Promise<T> {
    this.#handOn();
    this.#isHeld = true;
    try {
      for (const table of this.#spread) {
        table.begin();
        while (table.isFolding) {
          this.#fold(table, this.#partRows);
          await pause();
          if (this.#isClosed) throw new InvariantViolation('the database was closed meanwhile');
        }
      }
      return look();
    } finally {
      this.#isHeld = false;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    try {
      if (!this.#isBroken) this.#handOn();
    } finally {
      await this.#below.close();
    }
  }

  #handOn(): void {
    if (this.#settle) this.#write(this.#settle);
    this.#settle = null;
    if (this.#stage.rows === 0) return;
    this.#change([...this.#tables, ...this.#spread].map((table) => () => table.write()));
    this.#stage.rows = 0;
    this.#stage.bytes = 0;
  }

  /** A millisecond of LMDB where a database is large, so that the loop stays responsive. */
  get #partRows(): number {
    return this.#limits.rows / 2;
  }

  #foldSome(rows: number): void {
    const table = this.#spread.find(({ isFolding }) => isFolding);
    this.#due = table ? this.#due + rows : 0;
    if (!table || this.#due < this.#partRows) return;
    this.#fold(table, Math.min(this.#due, this.#limits.rows));
    this.#due = 0;
  }

  #fold(table: SpreadTable, rows: number): void {
    this.#change([() => table.fold(rows)]);
  }

  /** A transaction below; when one has failed, what is here goes there no more. */
  #change(works: readonly (() => Done)[]): void {
    let done: readonly Done[] = [];
    this.#isBroken = true;
    this.#below.transaction(() => {
      done = works.map((work) => work());
    });
    this.#isBroken = false;
    for (const note of done) note();
  }

  #write(work: () => undefined): void {
    assert(!this.#stage.isOpen, 'transactions do not nest');
    assert(!this.#isBroken, 'nothing is written after a transaction that failed');
    this.#isBroken = true;
    this.#stage.isOpen = true;
    try {
      work();
      this.#isBroken = false;
    } finally {
      this.#stage.isOpen = false;
    }
  }
}

/** A table whose rows are in memory until the next transaction below. */
class StagedTable extends LayeredTable {
  protected readonly layers: readonly [Rows];

  constructor(below: Table, stage: Stage) {
    super(below, stage);
    this.layers = [new Rows(stage.memory)];
  }

  /** Within a transaction below. */
  write(): Done {
    const [rows] = this.layers;
    for (const row of rows.inOrder) {
      const value = rows.valueOf(row);
      if (value) this.below.put(rows.keyOf(row), value);
      else this.below.remove(rows.keyOf(row));
    }
    return () => {
      if (rows.size > 0) rows.clear();
    };
  }
}
