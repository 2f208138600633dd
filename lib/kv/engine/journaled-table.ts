import { Journal } from './journal.ts';
import { type Blocks, Rows } from './memtable.ts';
import { type Done, LayeredTable, type Stage } from './overlay-table.ts';
import type { Drafts, Row, Table } from './store.ts';

/** Rows in memory, and what of the journal they need until they are in the table. */
type Generation = {
  readonly rows: Rows;
  /** The first run. */
  first: number;
  /** Of all runs: more than the rows have if these were written again and again. */
  bytes: number;
};

/** The oldest generation on its way into the table. */
type Fold = {
  /** Its rows by their keys, and how many of them are there. */
  readonly order: Int32Array;
  done: number;
  /** What of the journal it needs afterwards, and what not. */
  readonly first: number;
  readonly bytes: number;
};

/**
 * A table of many rows, those that are written together lying anywhere among them: in LMDB each would cost a page.
 * So what is written stays in memory, and is appended to a journal with each transaction below. Now and then the rows
 * are folded into the table in the order of their keys, some with each transaction: once they fill their memory, which
 * the next generation of them needs then, once the journal is long, or when the table has to be whole. Whoever opens
 * the tables reads the journal: a row there counts before the same in the table.
 */
export class SpreadTable extends LayeredTable {
  readonly #journal: Journal;
  readonly #memory: Blocks;
  readonly #bytesMax: number;
  /** The newest first; all but that one are being folded, or wait for it. */
  #generations: Generation[];
  #fold: Fold | null = null;
  /** The newest is to be folded too. */
  #isDue = false;
  /** Rows with a large value that go to the table with the next transaction. */
  readonly #large = new Set<number>();
  /** Empty, at the size that they have grown to. */
  readonly #spare: Rows[] = [];
  protected layers: readonly [Rows, ...Rows[]];

  /** @param bytesMax of a generation. */
  constructor(below: Table, journal: Table, stage: Stage, drafts: Drafts, bytesMax: number) {
    super(below, stage, drafts);
    this.#journal = new Journal(journal, stage.memory);
    this.#memory = stage.memory;
    this.#bytesMax = bytesMax;
    const rows = new Rows(stage.memory, drafts);
    const bytes = this.#journal.read(rows);
    this.#generations = [{ rows, first: this.#journal.first, bytes }];
    rows.settle();
    this.layers = [rows];
    // some may be in the table already, and a draft that is revised here would count what it stands for twice
    this.begin();
  }

  protected override wrote(row: number): void {
    if (!this.#journal.add(this.layers[0], row)) this.#large.add(row);
    else if (this.#large.size > 0) this.#large.delete(row);
  }

  /** Whether there is anything left for `fold` to do. */
  get isFolding(): boolean {
    const isLeft = this.#journal.first < this.#oldest.first;
    return this.#generations.length > 1 || this.#isDue || isLeft;
  }

  /** Within a transaction below: adds what was written to the journal. */
  write(): Done {
    const { rows } = this.#newest;
    const { bytes } = this.#journal;
    const done = this.#journal.write();
    for (const row of this.#large) {
      const key = rows.keyOf(row);
      this.below.put(key, this.finished(key, rows.valueOf(row)) as Buffer);
    }
    return () => {
      done();
      this.#newest.bytes += bytes;
      for (const row of [...this.#large].reverse()) {
        const key = Buffer.from(rows.keyOf(row));
        for (const layer of this.layers) layer.pass(key);
      }
      this.#large.clear();
      rows.settle();
      rows.arrange();
      // what was written again and again is folded once, but whoever opens the tables reads all of it
      const isFull = Math.max(rows.bytes, this.#newest.bytes) >= this.#bytesMax;
      if (isFull && this.#generations.length === 1 && !this.#isDue) this.begin();
    };
  }

  /**
   * Everything is to be folded as it is now. Rows that leave room for as many again stay where they are: so what is
   * written again and again is found at once. Others leave memory when they are folded, and a new generation begins.
   */
  begin(): void {
    const { rows } = this.#newest;
    if (rows.size === 0) return;
    this.#isDue = rows.bytes * 2 <= this.#bytesMax;
    this.#fold = null;
    rows.remember(this.#isDue);
    if (this.#isDue) return;
    const next = this.#spare.pop() ?? new Rows(this.#memory, this.drafts);
    this.#generations.unshift({ rows: next, first: this.#journal.next, bytes: 0 });
    this.layers = [next, ...this.layers];
  }

  /** Within a transaction below: brings up to `rowsMax` rows into the table. */
  fold(rowsMax: number): Done {
    const { rows, first, bytes } = this.#oldest;
    const removed = this.#journal.remove(first);
    if (this.#generations.length === 1 && !this.#isDue) return removed;
    this.#fold ??= { order: rows.inOrder, done: 0, first: this.#journal.next, bytes };
    const fold = this.#fold;
    const next = fold.order.subarray(fold.done, fold.done + rowsMax);
    if (next.length > 0) this.#pay(rows, next);
    return () => {
      removed();
      for (const row of next) rows.paid(row);
      fold.done += next.length;
      if (fold.done === fold.order.length) this.#end(fold);
    };
  }

  /** Brings these rows, which are in the order of their keys, into the table. */
  #pay(rows: Rows, some: Int32Array): void {
    const { below, drafts } = this;
    const [first, last] = [some[0], some.at(-1)] as [number, number];
    const behind = behindGap(below, rows.keyOf(first), rows.keyOf(last));
    for (const { key } of behind ?? []) below.remove(key);
    rows.load(some);
    for (const row of some) {
      const owed = rows.owedOf(row);
      if (owed === undefined) continue;
      const key = rows.keyOf(row);
      if (owed && drafts?.isDraft(owed, 0)) drafts.finish(owed, behind ? null : below.get(key));
      if (owed) below.put(key, owed);
      else below.remove(key);
    }
    for (const { key, value } of behind ?? []) below.put(key, value);
  }

  #end({ first, bytes }: Fold): void {
    const oldest = this.#oldest;
    this.#fold = null;
    if (this.#generations.length === 1) {
      this.#isDue = false;
      oldest.rows.remember(false);
      oldest.first = first;
      oldest.bytes -= bytes;
      return;
    }
    this.#generations.pop();
    oldest.rows.clear();
    this.#spare.push(oldest.rows);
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
const BEHIND_BYTES = 2048;

/**
 * The rows that come next in a table that has no key from `first` to `last`; null if it has one. LMDB fills a page
 * that grows at its end, and cuts any other in halves: so keys that count up would leave half of each page empty,
 * unless the rows behind them are out of the way meanwhile.
 */
function behindGap(table: Table, first: Buffer, last: Buffer): readonly Row[] | null {
  const [next] = table.keys(first, null);
  if (next && next.compare(last) <= 0) return null;
  const behind: Row[] = [];
  let bytes = 0;
  for (const row of table.rows(first, null)) {
    bytes += row.key.length + row.value.length;
    if (bytes > BEHIND_BYTES) break;
    behind.push(row);
  }
  return behind;
}
