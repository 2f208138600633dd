import type { ScanOrder } from '../../../lib/kv/engine/store.ts';
import type { MeasuredFile } from '../../../lib/kv/lmdb/maintenance.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import {
  latin1,
  MemoryTable,
  MemoryTables,
  PAGE_BYTES,
  type ReadBuffer,
} from '../../../lib/sim/env/tables-memory.ts';
import { isFull } from '../../../lib/storage/space/volume.ts';
import { assert } from '../../../lib/util/assert.ts';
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

const ROW_HEADER_BYTES = 16;

/** Returns the space that LMDB needs for a row. A large value gets whole pages of its own. */
function measureRow(key: string, value: Buffer | undefined): number {
  if (value === undefined) return 0;
  const bytes = ROW_HEADER_BYTES + key.length + value.length;
  return bytes < PAGE_BYTES / 2 ? bytes : Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/** Tables that also act as the file of the built-in database, which has a size, and can be copied and removed. */
export class FileTables extends MemoryTables {
  declare protected readonly tables: Map<string, MeasuredTable>;
  #isInTransaction = false;
  readonly host: TablesHost;
  /** The size of the file, which keeps its free pages until it is defragmented. */
  fileBytes = 0;

  constructor(host: TablesHost = NO_HOST) {
    super();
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
    const tables = new Map([...this.tables].map(([name, table]) => [name, table.usedBytes]));
    return { fileBytes: this.fileBytes, usedBytes: this.usedBytes, tables };
  }

  #sum(field: 'usedBytes' | 'writtenBytes'): number {
    let total = 0;
    for (const table of this.tables.values()) total += table[field];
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
    return this.tables.get(name)?.writeCount ?? 0;
  }

  protected override createTable(
    recordUndo: (undo: () => void) => void,
    reads: ReadBuffer,
  ): MeasuredTable {
    return new MeasuredTable(recordUndo, reads);
  }

  override transaction(work: () => undefined, settle?: () => undefined): void {
    const [usedBytes, writtenBytes] = [this.usedBytes, this.#sum('writtenBytes')];
    const run = (): undefined => {
      this.#isInTransaction = true;
      try {
        work();
        settle?.();
      } finally {
        this.#isInTransaction = false;
      }
      // LMDB copies on write, so a transaction cannot reuse the pages that it frees.
      this.#extendFile(usedBytes + this.#sum('writtenBytes') - writtenBytes);
    };
    super.transaction(run);
  }

  image(): Buffer {
    assert(!this.#isInTransaction, 'cannot serialize the tables inside a transaction');
    const tables = [...this.tables].map(([name, table]) => {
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
    for (const table of this.tables.values()) table.clear();
    for (const [name, rows] of unpacked.value as [string, [Buffer, Buffer][]][]) {
      const table = this.open(name) as MemoryTable;
      for (const [key, value] of rows) table.set(latin1(key), value);
    }
    this.#extendFile(this.usedBytes);
    return true;
  }

  /** Discards all contents, like removing the LMDB file. The open tables throw from now on. */
  abandon(): void {
    for (const table of this.tables.values()) table.isClosed = true;
    this.tables.clear();
    this.fileBytes = this.retainedBytes;
  }
}

class MeasuredTable extends MemoryTable {
  isClosed = false;
  writeCount = 0;
  usedBytes = 0;
  /** The total size of all rows that were ever written. */
  writtenBytes = 0;

  override get(key: Uint8Array): Buffer | null {
    this.#assertOpen();
    return super.get(key);
  }

  override set(name: string, value: Buffer | undefined): void {
    this.usedBytes += measureRow(name, value) - measureRow(name, this.values.get(name));
    super.set(name, value);
  }

  clear(): void {
    for (const name of [...this.values.keys()]) this.set(name, undefined);
  }

  protected override write(name: string, value: Buffer | undefined): void {
    this.#assertOpen();
    this.writeCount += 1;
    this.writtenBytes += measureRow(name, value);
    super.write(name, value);
  }

  protected override between(
    from: Uint8Array | null,
    to: Uint8Array | null,
    order?: ScanOrder,
  ): readonly string[] {
    this.#assertOpen();
    return super.between(from, to, order);
  }

  #assertOpen(): void {
    assert(!this.isClosed, 'cannot use a table of a closed database');
  }
}
