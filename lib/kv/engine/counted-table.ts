import type { ByteSlice } from './byte-slice.ts';
import {
  type RangeBounds,
  type Row,
  type RowUpdate,
  type RowVisitor,
  scanTable,
  type Table,
  type ValueHead,
} from './store.ts';

/** The initial count pauses after this many rows. */
const STEP_ROWS = 1024;

/**
 * A table that keeps the exact total size of its rows. Every write reads the previous row, which
 * defeats blind writes, so it is used only if a quota is set.
 */
export class CountedTable implements Table {
  readonly #table: Table;
  readonly #headerBytes: number;
  /** The total size of the keys and values. */
  bytes = 0;

  /** @param headerBytes The size of the metadata in each value, which is not counted. */
  constructor(table: Table, headerBytes: number) {
    this.#table = table;
    this.#headerBytes = headerBytes;
  }

  /** Counts the existing rows. The table must not be written until this resolves. */
  async count(pause: () => Promise<void>): Promise<void> {
    this.bytes = 0;
    for (let from = this.#countFrom(null); from !== null; from = this.#countFrom(from)) {
      await pause();
    }
  }

  /** Counts some rows, and returns the first key that it did not count, if any. */
  #countFrom(from: Buffer | null): Buffer | null {
    let rows = 0;
    for (const key of this.#table.keys(from, null)) {
      if (rows === STEP_ROWS) return key;
      this.bytes += this.#rowBytes(key);
      rows += 1;
    }
    return null;
  }

  /** Returns the counted size of the row with this key, or 0 if there is none. */
  #rowBytes(key: Uint8Array): number {
    const value = this.#table.peek(key);
    return value === null ? 0 : this.#sizeOf(key, value.length);
  }

  #sizeOf(key: { readonly length: number }, valueBytes: number): number {
    return key.length + valueBytes - this.#headerBytes;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.bytes += this.#sizeOf(key, value.length) - this.#rowBytes(key);
    this.#table.put(key, value);
  }

  updateInPlace(key: ByteSlice, length: number, update: RowUpdate): void {
    this.bytes += this.#sizeOf(key, length) - this.#rowBytes(key.view);
    this.#table.updateInPlace(key, length, update);
  }

  remove(key: Uint8Array): void {
    this.bytes -= this.#rowBytes(key);
    this.#table.remove(key);
  }

  get(key: Uint8Array): Buffer | null {
    return this.#table.get(key);
  }

  peek(key: Uint8Array): ValueHead | null {
    return this.#table.peek(key);
  }

  prefetch(hashes: Int32Array): void {
    this.#table.prefetch?.(hashes);
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return this.#table.rows(...bounds);
  }

  scan(bounds: RangeBounds, visit: RowVisitor): boolean {
    return scanTable(this.#table, bounds, visit);
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.#table.keys(...bounds);
  }
}
