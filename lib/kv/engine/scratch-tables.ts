import type { ByteSlice } from './byte-slice.ts';
import {
  headOf,
  type RangeBounds,
  type Row,
  type RowUpdate,
  readRows,
  type Table,
  type Tables,
  type ValueHead,
} from './store.ts';

/** Copying this many bytes takes about as long as finding a row. */
const BYTES_PER_ACCESS = 1024;

/** Tables that read from other tables and keep their own writes in memory, for a dry run. */
export class ScratchTables implements Pick<Tables, 'open'> {
  readonly #base: Pick<Tables, 'open'>;
  readonly #tables = new Map<string, ScratchTable>();

  constructor(base: Pick<Tables, 'open'>) {
    this.#base = base;
  }

  open(name: string): ScratchTable {
    return this.#tables.getOrInsertComputed(name, () => new ScratchTable(this.#base.open(name)));
  }

  /** Adds up one counter of all tables. */
  sum(counter: 'addedRows' | 'addedBytes' | 'writtenBytes' | 'accesses'): number {
    return this.#tables.values().reduce((sum, table) => sum + table[counter], 0);
  }
}

/** A table that never writes to its base, and measures how it differs from it. */
export class ScratchTable implements Table {
  /** The change in the number of rows, and in the size of their keys and values. */
  addedRows = 0;
  addedBytes = 0;
  /** The size of all rows that were written, including those that replaced others. */
  writtenBytes = 0;
  /** The work so far, in reads or writes of a small row. */
  accesses = 0;
  readonly #base: Table | null;
  /** By key in Latin-1, which sorts like the bytes. Null marks a removed row. */
  readonly #written = new Map<string, Buffer | null>();

  /** @param base Null for a table that starts empty. */
  constructor(base: Table | null) {
    this.#base = base;
  }

  get(key: Uint8Array): Buffer | null {
    const written = this.#findWritten(key);
    const value = written === undefined ? (this.#base?.get(key) ?? null) : written;
    this.accesses += (value?.length ?? 0) / BYTES_PER_ACCESS;
    return value;
  }

  peek(key: Uint8Array): ValueHead | null {
    const written = this.#findWritten(key);
    return written === undefined ? (this.#base?.peek(key) ?? null) : headOf(written);
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#write(key, Buffer.from(value));
  }

  updateInPlace({ view: key }: ByteSlice, length: number, update: RowUpdate): void {
    const value = Buffer.allocUnsafe(length);
    update.write(this.peek(key)?.head ?? null, 0, value, 0);
    this.#write(key, value);
  }

  remove(key: Uint8Array): void {
    this.#write(key, null);
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return readRows(this, bounds);
  }

  *keys(...bounds: RangeBounds): Iterable<Buffer> {
    const isDescending = bounds[2] === 'descending';
    const written = this.#listWritten(bounds);
    let next = 0;
    for (const key of this.#base?.keys(...bounds) ?? []) {
      this.accesses += 1;
      const text = toText(key);
      for (let own = written[next]; own !== undefined; own = written[++next]) {
        if (isDescending ? own < text : own > text) break;
        yield Buffer.from(own, 'latin1');
      }
      if (!this.#written.has(text)) yield key;
    }
    for (const own of written.slice(next)) yield Buffer.from(own, 'latin1');
  }

  /** Returns the keys within `bounds` that were written and not removed, in the order of the scan. */
  #listWritten([from, to, order]: RangeBounds): readonly string[] {
    const [first, end] = [from === null ? '' : toText(from), to && toText(to)];
    const keys: string[] = [];
    for (const [key, value] of this.#written) {
      if (value !== null && key >= first && (end === null || key < end)) keys.push(key);
    }
    this.accesses += keys.length;
    return order === 'descending' ? keys.sort().reverse() : keys.sort();
  }

  #findWritten(key: Uint8Array): Buffer | null | undefined {
    this.accesses += 1;
    return this.#written.size === 0 ? undefined : this.#written.get(toText(key));
  }

  #write(key: Uint8Array, value: Buffer | null): void {
    const previous = this.peek(key);
    const bytes = value === null ? 0 : key.length + value.length;
    this.addedRows += Number(value !== null) - Number(previous !== null);
    this.addedBytes += bytes - (previous === null ? 0 : key.length + previous.length);
    this.writtenBytes += bytes;
    this.accesses += bytes / BYTES_PER_ACCESS;
    this.#written.set(toText(key), value);
  }
}

function toText({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1');
}
