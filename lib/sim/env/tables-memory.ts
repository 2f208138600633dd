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
import { assert } from '../../util/assert.ts';
import { bisect } from '../../util/bisect.ts';

export const PAGE_BYTES = 4096;
/** After this many keys were added or removed without a scan, one sort is cheaper than more splices. */
const SPLICES_MAX = 256;

/**
 * An in-memory replacement for LMDB that returns the same results in the same order. It is suitable
 * for up to about 100,000 keys per table.
 */
export class MemoryTables implements Tables {
  protected readonly tables = new Map<string, MemoryTable>();
  readonly #reads = new ReadBuffer();
  /** The undo log of the current transaction, or null outside a transaction. */
  #undo: (() => void)[] | null = null;

  open(name: string): Table {
    assert(this.#undo === null, 'cannot open a table inside a transaction');
    const recordUndo = (undo: () => void): void => {
      assert(this.#undo !== null, 'cannot write outside a transaction');
      this.#undo.push(undo);
    };
    return this.tables.getOrInsertComputed(name, () => this.createTable(recordUndo, this.#reads));
  }

  protected createTable(recordUndo: (undo: () => void) => void, reads: ReadBuffer): MemoryTable {
    return new MemoryTable(recordUndo, reads);
  }

  transaction(work: () => undefined, settle?: () => undefined): void {
    assert(this.#undo === null, 'cannot nest transactions');
    const undo: (() => void)[] = [];
    this.#undo = undo;
    try {
      work();
      settle?.();
    } catch (reason) {
      for (const step of undo.reverse()) step();
      throw reason;
    } finally {
      this.#undo = null;
    }
  }

  async close(): Promise<void> {
    assert(this.#undo === null, 'cannot close the tables inside a transaction');
  }
}

/** Overwrites each result at the next read or removal, as LMDB can, so that tests notice a later use of it. */
export class ReadBuffer {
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
export class MemoryTable implements Table {
  readonly #recordUndo: (undo: () => void) => void;
  readonly #reads: ReadBuffer;
  protected readonly values: Map<string, Buffer> = new Map();
  /** The sorted keys, or null if the next scan must sort them. */
  #sortedKeys: string[] | null = null;
  #splices = 0;

  /** @param recordUndo receives, for each write, a function that reverts it. */
  constructor(recordUndo: (undo: () => void) => void, reads: ReadBuffer) {
    this.#reads = reads;
    this.#recordUndo = recordUndo;
  }

  get(key: Uint8Array): Buffer | null {
    return this.#reads.lend(this.values.get(encodeKey(key)) ?? null);
  }

  /** Returns no more than LMDB does for a long value, so that tests notice a use of the rest. */
  peek(key: Uint8Array): ValueHead | null {
    const value = this.get(key);
    return value && { head: value.subarray(0, PEEK_BYTES), length: value.length };
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.write(encodeKey(key), Buffer.from(value));
  }

  updateInPlace(key: ByteSlice, length: number, revision: RowUpdate): void {
    updateByCopy(this, key, length, revision);
  }

  remove(key: Uint8Array): void {
    this.write(encodeKey(key), undefined);
    this.#reads.lend(null);
  }

  *rows(from: Uint8Array | null, to: Uint8Array | null, order?: ScanOrder): Iterable<Row> {
    for (const name of this.between(from, to, order)) {
      const value = this.values.get(name);
      assert(value !== undefined, 'cannot write to a table while iterating over it');
      yield { key: Buffer.from(name, 'latin1'), value: Buffer.from(value) };
    }
  }

  *keys(from: Uint8Array | null, to: Uint8Array | null, order?: ScanOrder): Iterable<Buffer> {
    for (const name of this.between(from, to, order)) yield Buffer.from(name, 'latin1');
  }

  /** Writes a value, or removes the key if the value is undefined, bypassing the transaction. */
  set(name: string, value: Buffer | undefined): void {
    if (this.values.has(name) !== (value !== undefined)) {
      if (++this.#splices > SPLICES_MAX) this.#sortedKeys = null;
      const keys = this.#sortedKeys;
      keys?.splice(findKey(keys, name), value ? 0 : 1, ...(value ? [name] : []));
    }
    if (value === undefined) this.values.delete(name);
    else this.values.set(name, value);
  }

  protected write(name: string, value: Buffer | undefined): void {
    const before = this.values.get(name);
    this.#recordUndo(() => this.set(name, before));
    this.set(name, value);
  }

  protected between(
    from: Uint8Array | null,
    to: Uint8Array | null,
    order?: ScanOrder,
  ): readonly string[] {
    this.#sortedKeys ??= [...this.values.keys()].sort();
    this.#splices = 0;
    const keys = this.#sortedKeys;
    const start = from === null ? 0 : findKey(keys, latin1(from));
    const names = keys.slice(start, to === null ? keys.length : findKey(keys, latin1(to)));
    return order === 'descending' ? names.reverse() : names;
  }
}

function findKey(sortedKeys: readonly string[], name: string): number {
  return bisect(0, sortedKeys.length, (i) => (sortedKeys[i] as string) < name);
}

function encodeKey(key: Uint8Array): string {
  assert(
    key.length > 0 && key.length <= KEY_BYTES_MAX,
    `a key must have 1 to ${KEY_BYTES_MAX} bytes`,
  );
  return latin1(key);
}

export function latin1(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}
