import type { ByteSlice } from '../../kv/engine/byte-slice.ts';
import {
  KEY_BYTES_MAX,
  PEEK_BYTES,
  type Row,
  type RowUpdate,
  type ScanOrder,
  type Table,
  type Tables,
  updateByCopy,
  type ValueHead,
} from '../../kv/engine/store.ts';
import type { MeasuredFile } from '../../kv/lmdb/maintenance.ts';
import { unpack } from '../../protocol/msgpack/decode.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { isFull } from '../../storage/space/volume.ts';
import { assert } from '../../util/assert.ts';
import type { SizedDisk } from './sized-disk.ts';

/** The simulated process in which the tables are open. */
export type TablesHost = {
  /** Lets other events run between two steps of a flush. */
  pause(): Promise<void>;
  sleep(ms: number): Promise<void>;
  /** Returns the disk that is charged for the file, if it has a size. */
  getDisk(): SizedDisk | null;
  count(point: 'flushOverlapped' | 'snapshotOverlapped'): void;
};

export const NO_HOST: TablesHost = {
  pause: async () => {},
  sleep: async () => {},
  getDisk: () => null,
  count: () => {},
};

const PAGE_BYTES = 4096;
const ROW_HEADER_BYTES = 16;

/** Returns the space that LMDB needs for a row. A large value gets whole pages of its own. */
function measureRow(key: string, value: Buffer | undefined): number {
  if (value === undefined) return 0;
  const bytes = ROW_HEADER_BYTES + key.length + value.length;
  return bytes < PAGE_BYTES / 2 ? bytes : Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/**
 * An in-memory replacement for LMDB that returns the same results in the same order. It is suitable
 * for up to about 100,000 keys per table.
 */
export class MemoryTables implements Tables {
  readonly #tables = new Map<string, MemoryTable>();
  readonly #reads = new ReadBuffer();
  /** The undo log of the current transaction, or null outside a transaction. */
  #undo: (() => void)[] | null = null;
  readonly host: TablesHost;
  /** The size of the file, which keeps its free pages until it is defragmented. */
  fileBytes = 0;

  constructor(host: TablesHost = NO_HOST) {
    this.host = host;
  }

  get usedBytes(): number {
    return this.#sum('usedBytes');
  }

  /** The size of the file once its contents are discarded. On a full disk, it is reused in place. */
  get retainedBytes(): number {
    return isFull(this.host.getDisk()?.volume) ? this.fileBytes : 0;
  }

  measure(): ReturnType<MeasuredFile['measure']> {
    const tables = new Map([...this.#tables].map(([name, table]) => [name, table.usedBytes]));
    return { fileBytes: this.fileBytes, usedBytes: this.usedBytes, tables };
  }

  #sum(field: 'usedBytes' | 'writtenBytes'): number {
    let total = 0;
    for (const table of this.#tables.values()) total += table[field];
    return total;
  }

  /** @throws {StorageError} FULL if the file would outgrow the disk. */
  #extendFile(bytes: number): void {
    if (bytes <= this.fileBytes) return;
    this.host.getDisk()?.requireFree(bytes - this.fileBytes, 'the database');
    this.fileBytes = bytes;
  }

  /** Returns the number of writes to a table so far. */
  countWrites(name: string): number {
    return this.#tables.get(name)?.writeCount ?? 0;
  }

  open(name: string): Table {
    assert(this.#undo === null, 'cannot open a table inside a transaction');
    const recordUndo = (undo: () => void): void => {
      assert(this.#undo !== null, 'cannot write outside a transaction');
      this.#undo.push(undo);
    };
    const table = this.#tables.get(name) ?? new MemoryTable(recordUndo, this.#reads);
    this.#tables.set(name, table);
    return table;
  }

  transaction(work: () => undefined, settle?: () => undefined): void {
    assert(this.#undo === null, 'cannot nest transactions');
    const undo: (() => void)[] = [];
    this.#undo = undo;
    const [usedBytes, writtenBytes] = [this.usedBytes, this.#sum('writtenBytes')];
    try {
      work();
      settle?.();
      // LMDB copies on write, so a transaction cannot reuse the pages that it frees.
      this.#extendFile(usedBytes + this.#sum('writtenBytes') - writtenBytes);
    } catch (reason) {
      for (const step of undo.reverse()) step();
      throw reason;
    } finally {
      this.#undo = null;
    }
  }

  image(): Buffer {
    assert(this.#undo === null, 'cannot serialize the tables inside a transaction');
    const tables = [...this.#tables].map(([name, table]) => {
      return [name, [...table.rows(null, null)].map(({ key, value }) => [key, value])];
    });
    return pack(tables);
  }

  /**
   * Replaces all contents, including those of open tables, with the result of `image()`.
   *
   * @returns false if `image` cannot be decoded.
   */
  restore(image: Buffer): boolean {
    const unpacked = unpack(image);
    if (typeof unpacked === 'string' || !Array.isArray(unpacked.value)) return false;
    for (const table of this.#tables.values()) table.clear();
    for (const [name, rows] of unpacked.value as [string, [Buffer, Buffer][]][]) {
      const table = this.open(name) as MemoryTable;
      for (const [key, value] of rows) table.set(latin1(key), value);
    }
    this.#extendFile(this.usedBytes);
    return true;
  }

  /** Discards all contents, like removing the LMDB file. The open tables throw from now on. */
  abandon(): void {
    for (const table of this.#tables.values()) table.isClosed = true;
    this.#tables.clear();
    this.fileBytes = this.retainedBytes;
  }

  async close(): Promise<void> {
    assert(this.#undo === null, 'cannot close the tables inside a transaction');
  }
}

/** Overwrites each result at the next read or removal, as LMDB can, so that tests notice a later use of it. */
class ReadBuffer {
  #lent: Buffer | null = null;

  lend(value: Buffer | null): Buffer | null {
    this.#lent?.fill(0xa5);
    // Copying long values would slow down the simulator.
    this.#lent = value && value.length <= PAGE_BYTES ? Buffer.from(value) : null;
    return this.#lent ?? value;
  }
}

/**
 * A table whose keys are stored as Latin-1 strings, which sort in the same order as their bytes.
 */
class MemoryTable implements Table {
  readonly #recordUndo: (undo: () => void) => void;
  readonly #reads: ReadBuffer;
  readonly #values = new Map<string, Buffer>();
  /** The sorted keys, or null after a key was added or removed. */
  #sortedKeys: readonly string[] | null = null;
  isClosed = false;
  writeCount = 0;
  usedBytes = 0;
  /** The total size of all rows that were ever written. */
  writtenBytes = 0;

  /** @param recordUndo receives, for each write, a function that reverts it. */
  constructor(recordUndo: (undo: () => void) => void, reads: ReadBuffer) {
    this.#reads = reads;
    this.#recordUndo = recordUndo;
  }

  get(key: Uint8Array): Buffer | null {
    this.#assertOpen();
    return this.#reads.lend(this.#values.get(encodeKey(key)) ?? null);
  }

  /** Returns no more than LMDB does for a long value, so that tests notice a use of the rest. */
  peek(key: Uint8Array): ValueHead | null {
    const value = this.get(key);
    return value && { head: value.subarray(0, PEEK_BYTES), length: value.length };
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#write(encodeKey(key), Buffer.from(value));
  }

  updateInPlace(key: ByteSlice, length: number, revision: RowUpdate): void {
    updateByCopy(this, key, length, revision);
  }

  remove(key: Uint8Array): void {
    this.#write(encodeKey(key), undefined);
    this.#reads.lend(null);
  }

  *rows(from: Uint8Array | null, to: Uint8Array | null, order?: ScanOrder): Iterable<Row> {
    for (const name of this.#between(from, to, order)) {
      const value = this.#values.get(name);
      assert(value !== undefined, 'cannot write to a table while iterating over it');
      yield { key: Buffer.from(name, 'latin1'), value: Buffer.from(value) };
    }
  }

  *keys(from: Uint8Array | null, to: Uint8Array | null, order?: ScanOrder): Iterable<Buffer> {
    for (const name of this.#between(from, to, order)) yield Buffer.from(name, 'latin1');
  }

  /** Writes a value, or removes the key if the value is undefined, bypassing the transaction. */
  set(name: string, value: Buffer | undefined): void {
    if (this.#values.has(name) !== (value !== undefined)) this.#sortedKeys = null;
    this.usedBytes += measureRow(name, value) - measureRow(name, this.#values.get(name));
    if (value === undefined) this.#values.delete(name);
    else this.#values.set(name, value);
  }

  clear(): void {
    this.#values.clear();
    this.usedBytes = 0;
    this.#sortedKeys = null;
  }

  #assertOpen(): void {
    assert(!this.isClosed, 'cannot use a table of a closed database');
  }

  #write(name: string, value: Buffer | undefined): void {
    this.#assertOpen();
    this.writeCount += 1;
    this.writtenBytes += measureRow(name, value);
    const before = this.#values.get(name);
    this.#recordUndo(() => this.set(name, before));
    this.set(name, value);
  }

  #between(from: Uint8Array | null, to: Uint8Array | null, order?: ScanOrder): readonly string[] {
    this.#assertOpen();
    this.#sortedKeys ??= [...this.#values.keys()].sort();
    const low = from === null ? '' : latin1(from);
    const high = to === null ? null : latin1(to);
    const names = this.#sortedKeys.filter((name) => name >= low && (high === null || name < high));
    return order === 'descending' ? names.reverse() : names;
  }
}

function encodeKey(key: Uint8Array): string {
  assert(
    key.length > 0 && key.length <= KEY_BYTES_MAX,
    `a key must have 1 to ${KEY_BYTES_MAX} bytes`,
  );
  return latin1(key);
}

function latin1(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}
