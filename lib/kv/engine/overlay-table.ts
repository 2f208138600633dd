import { assert } from '../../util/assert.ts';
import { type ByteSlice, compareKeys, compareSlices } from './byte-slice.ts';
import { NO_ROW } from './hash-index.ts';
import { type Arena, checkKeyLength, Memtable } from './memtable.ts';
import {
  createScannedRow,
  type DraftMerger,
  headOf,
  type RangeBounds,
  type Row,
  type RowUpdate,
  type RowVisitor,
  readRows,
  type ScannedRow,
  scanTable,
  type Table,
  type ValueHead,
} from './store.ts';

/** Updates in-memory state after the transaction of the backing store has committed. */
export type OnCommit = () => void;

/**
 * State that all tables of a `WriteBackStore` share. `rows` and `bytes` count the buffered writes.
 */
export type WriteBackState = {
  inTransaction: boolean;
  rows: number;
  bytes: number;
  /** The part of `rows` that needs no write-back, because the row was removed before it was stored. */
  cancelledRows: number;
  readonly arena: Arena;
};

/**
 * A table that consists of memtables over a backing table. A key is in at most one of the
 * memtables, and that row takes precedence over the backing table.
 */
export abstract class OverlayTable implements Table {
  protected readonly backing: Table;
  protected readonly drafts: DraftMerger | null;
  protected readonly shared: WriteBackState;

  constructor(backing: Table, shared: WriteBackState, drafts: DraftMerger | null = null) {
    this.backing = backing;
    this.drafts = drafts;
    this.shared = shared;
  }

  /** The first memtable is the one that most writes go to. */
  protected abstract readonly layers: readonly [Memtable, ...Memtable[]];

  /** Returns the memtable for a value of `length` bytes, after removing the key from the others. */
  protected abstract selectLayer(key: Uint8Array, length: number): Memtable;

  /** Called after a value was written to a row. */
  protected onWrite(_layer: Memtable, _row: number): void {}

  abstract remove(key: Uint8Array): void;

  get(key: Uint8Array): Buffer | null {
    const value = this.#findInMemory(key);
    return value === undefined ? this.backing.get(key) : value;
  }

  peek(key: Uint8Array): ValueHead | null {
    const value = this.#findInMemory(key);
    return value === undefined ? this.backing.peek(key) : headOf(value);
  }

  /** Returns the value, null for a tombstone, or undefined if no memtable has the key. */
  #findInMemory(key: Uint8Array): Buffer | null | undefined {
    checkKeyLength(key.length);
    for (const memtable of this.layers) {
      const row = memtable.find(key);
      if (row !== NO_ROW) return this.resolveDraft(key, memtable.valueOf(row));
    }
    return undefined;
  }

  /** If `value` is a draft, merges it with the row in the backing table. */
  protected resolveDraft(key: Uint8Array, value: Buffer | null): Buffer | null {
    if (value && this.drafts?.isDraft(value, 0)) {
      this.drafts.finish(value, this.backing.peek(key)?.head ?? null);
    }
    return value;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.countWrite(key.length + value.length);
    const layer = this.selectLayer(key, value.length);
    this.onWrite(layer, layer.write(key, value));
  }

  updateInPlace(key: ByteSlice, length: number, update: RowUpdate): void {
    this.countWrite(key.length + length);
    let layer = this.layers[0];
    let row = layer.updateInPlace(key, length, update);
    if (row === NO_ROW) {
      const { view } = key;
      const mayDraft = update.mayDraft && this.drafts !== null;
      const previous = mayDraft ? this.#findInMemory(view) : (this.peek(view)?.head ?? null);
      layer = this.selectLayer(view, length);
      row = layer.insertUpdated(view, length, update, previous);
    }
    this.onWrite(layer, row);
  }

  prefetch(hashes: Int32Array): void {
    for (const memtable of this.layers) if (memtable.size > 0) memtable.prefetch(hashes);
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return readRows(this, bounds);
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.layers.reduce(
      (keys, layer) => (layer.size === 0 ? keys : merge(keys, layer, bounds)),
      this.backing.keys(...bounds),
    );
  }

  /** @param depth The first layer to include. */
  scan(bounds: RangeBounds, visit: RowVisitor, depth = 0): boolean {
    const layer = this.layers[depth];
    if (!layer) return scanTable(this.backing, bounds, visit);
    if (layer.size === 0) return this.scan(bounds, visit, depth + 1);
    const merged = new MemtableMerge(layer, this.drafts, bounds, visit);
    return this.scan(bounds, merged.visitLower, depth + 1) && merged.finish();
  }

  protected countWrite(bytes: number): void {
    assert(this.shared.inTransaction, 'a write requires a transaction');
    this.shared.rows += 1;
    this.shared.bytes += bytes;
  }
}

/** Adds the keys of a memtable to a sorted sequence, and removes those that have a tombstone. */
function* merge(
  keys: Iterable<Buffer>,
  memtable: Memtable,
  [from, to, order]: RangeBounds,
): Iterable<Buffer> {
  const sign = order === 'descending' ? -1 : 1;
  const rows = memtable.between(from, to, order === 'descending')[Symbol.iterator]();
  let next = rows.next();
  for (const key of keys) {
    let comparison = 1;
    for (; !next.done && comparison > 0; next = rows.next()) {
      const other = memtable.keyOf(next.value);
      comparison = sign * compareKeys(key, other);
      if (comparison < 0) break;
      if (memtable.valueBytes(next.value) >= 0) yield comparison === 0 ? key : Buffer.from(other);
    }
    if (comparison !== 0) yield key;
  }
  for (; !next.done; next = rows.next()) {
    if (memtable.valueBytes(next.value) >= 0) yield Buffer.from(memtable.keyOf(next.value));
  }
}

/** Adds the rows of a memtable to a scan of the layers below it, and applies its tombstones. */
class MemtableMerge {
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

/** A table that buffers its writes in memory until the next write-back. */
export class BufferedTable extends OverlayTable {
  readonly #memtable: Memtable;
  protected readonly layers: readonly [Memtable];
  #cancelledBytes = 0;

  constructor(backing: Table, shared: WriteBackState) {
    super(backing, shared);
    this.#memtable = new Memtable(shared.arena);
    this.layers = [this.#memtable];
  }

  protected selectLayer(): Memtable {
    return this.#memtable;
  }

  /** A row that comes and goes between two write-backs, as most rows of a busy queue do, is never stored. */
  remove(key: Uint8Array): void {
    this.countWrite(key.length);
    const [memtable, row] = [this.#memtable, this.#memtable.find(key)];
    // A read of the backing table can overwrite `key`, if that is the result of an earlier one.
    const ownKey = row === NO_ROW ? key : memtable.keyOf(row);
    if (row === NO_ROW || this.backing.get(ownKey) !== null) memtable.write(ownKey, null);
    else {
      memtable.delete(row);
      this.#cancelledBytes += ownKey.length;
      this.shared.cancelledRows += 2;
    }
  }

  /** The size of the rows that the next `write` will store, and of the keys that take memory until then. */
  get pendingBytes(): number {
    return this.#memtable.bytes + this.#cancelledBytes;
  }

  /** Writes the buffered rows. Must be called inside a transaction of the backing store. */
  write(): OnCommit {
    const memtable = this.#memtable;
    for (const row of memtable.between(null, null)) {
      const value = memtable.valueOf(row);
      if (value) this.backing.put(memtable.keyOf(row), value);
      else this.backing.remove(memtable.keyOf(row));
    }
    return () => {
      memtable.clear();
      this.#cancelledBytes = 0;
    };
  }
}
