import { assert } from '../../util/assert.ts';
import type { ByteSlice } from './byte-slice.ts';
import type { Arena, Memtable } from './memtable.ts';
import type { DraftMerger, RangeBounds, Row, RowUpdate, Table } from './store.ts';

/** Updates in-memory state after the transaction of the backing store has committed. */
export type OnCommit = () => void;

/**
 * State that all tables of a `WriteBackStore` share. `rows` and `bytes` count the buffered writes.
 */
export type WriteBackState = {
  inTransaction: boolean;
  rows: number;
  bytes: number;
  readonly arena: Arena;
};

/**
 * A table that consists of memtables layered over a backing table. Newer layers take precedence.
 */
export abstract class OverlayTable implements Table {
  protected readonly backing: Table;
  protected readonly drafts: DraftMerger | null;
  readonly #shared: WriteBackState;

  constructor(backing: Table, shared: WriteBackState, drafts: DraftMerger | null = null) {
    this.backing = backing;
    this.drafts = drafts;
    this.#shared = shared;
  }

  /** Newest first. Writes go to the first layer. */
  protected abstract readonly layers: readonly [Memtable, ...Memtable[]];

  get(key: Uint8Array): Buffer | null {
    const value = this.#findInMemory(key);
    return value === undefined ? this.backing.get(key) : value;
  }

  /** Returns the value, null for a tombstone, or undefined if no memtable has the key. */
  #findInMemory(key: Uint8Array): Buffer | null | undefined {
    for (const memtable of this.layers) {
      const row = memtable.find(key);
      if (row >= 0) return this.resolveDraft(key, memtable.valueOf(row));
    }
    return undefined;
  }

  /**
   * If `value` is a draft, merges it with the row in the backing table. A draft is only created
   * when no older layer has its key.
   */
  protected resolveDraft(key: Uint8Array, value: Buffer | null): Buffer | null {
    if (value && this.drafts?.isDraft(value, 0)) this.drafts.finish(value, this.backing.get(key));
    return value;
  }

  /** Called after each write, with the row number in the newest layer. */
  protected onWrite(_row: number): void {}

  put(key: Uint8Array, value: Uint8Array): void {
    this.#write(key, value);
  }

  revise(key: ByteSlice, length: number, update: RowUpdate): void {
    const newest = this.layers[0];
    this.#countWrite(key.length + length);
    let row = newest.updateInPlace(key, length, update);
    if (row < 0) {
      const { view } = key;
      const previous = update.mayDraft && this.drafts ? this.#findInMemory(view) : this.get(view);
      row = newest.insertUpdated(view, length, update, previous);
    }
    this.onWrite(row);
  }

  expect(hashes: Int32Array): void {
    for (const memtable of this.layers) memtable.prefetch(hashes);
  }

  remove(key: Uint8Array): void {
    this.#write(key, null);
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return this.layers.reduceRight(
      (older, layer) => (layer.size === 0 ? older : merge(older, layer, bounds, this.#wholeRows)),
      this.backing.rows(...bounds),
    );
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.layers.reduceRight(
      (older, layer) => (layer.size === 0 ? older : merge(older, layer, bounds, KEYS_ONLY)),
      this.backing.keys(...bounds),
    );
  }

  readonly #wholeRows: Projection<Row> = {
    keyOf: ({ key }) => key,
    copy: (memtable, row) => this.#copyRow(memtable, row),
  };

  /** Returns an empty list for a tombstone. */
  #copyRow(memtable: Memtable, row: number): readonly Row[] {
    const key = Buffer.from(memtable.keyOf(row));
    const value = this.resolveDraft(key, memtable.valueOf(row));
    return value ? [{ key, value: Buffer.from(value) }] : [];
  }

  #write(key: Uint8Array, value: Uint8Array | null): void {
    this.#countWrite(key.length + (value?.length ?? 0));
    this.onWrite(this.layers[0].write(key, value));
  }

  #countWrite(bytes: number): void {
    assert(this.#shared.inTransaction, 'a write requires a transaction');
    this.#shared.rows += 1;
    this.#shared.bytes += bytes;
  }
}

/** Determines what a scan yields for each row. */
type Projection<T> = {
  keyOf(item: T): Buffer;
  /** Copies a row out of a memtable. Returns an empty list for a tombstone. */
  copy(memtable: Memtable, row: number): readonly T[];
};

const KEYS_ONLY: Projection<Buffer> = {
  keyOf: (key) => key,
  copy: (memtable, row) => (memtable.valueOf(row) ? [Buffer.from(memtable.keyOf(row))] : []),
};

/** Merges two sorted sequences. For equal keys, the row or tombstone in `newer` wins. */
function* merge<T>(
  older: Iterable<T>,
  newer: Memtable,
  [from, to, order]: RangeBounds,
  { keyOf, copy }: Projection<T>,
): Iterable<T> {
  const sign = order === 'falling' ? -1 : 1;
  const newerRows = newer.between(from, to, order === 'falling')[Symbol.iterator]();
  let next = newerRows.next();
  for (const item of older) {
    let comparison = 1;
    for (; !next.done && comparison > 0; next = newerRows.next()) {
      comparison = sign * keyOf(item).compare(newer.keyOf(next.value));
      if (comparison < 0) break;
      yield* copy(newer, next.value);
    }
    if (comparison !== 0) yield item;
  }
  for (; !next.done; next = newerRows.next()) yield* copy(newer, next.value);
}
