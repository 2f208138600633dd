import { StorageError } from '../../util/errors.ts';
import type { Arena, Memtable } from './memtable.ts';
import type { OnCommit } from './overlay-table.ts';
import { KEY_BYTES_MAX, type Table } from './store.ts';
import { readU48, U48_BYTES, u48, writeU48 } from './u48.ts';

const HEADER_BYTES = 6;
const TOMBSTONE = 0xffff_ffff;
/** The value is in the table already. */
const WRITTEN_THROUGH = 0xffff_fffe;
/** From here on LMDB gives a value pages of its own, and it is no use to write it twice. */
const LARGE_BYTES = 8192;

/** Some of what was written, in its order. */
type JournalBatch = { readonly block: Buffer; bytes: number };

/**
 * What was written to a table and is not in it yet, in this order: runs of rows under numbers that count up. Each
 * row is added when it is written, while the processor has it at hand, as
 *
 *     u16 bytes of the key   u32 bytes of the value, REMOVED or PASSED   key   value
 */
export class Journal {
  readonly #table: Table;
  readonly #arena: Arena;
  /** Those that are not in the table of the journal yet. */
  #batches: JournalBatch[] = [];
  /** Numbers of the first run that is there, and of the next one; set here alone. */
  first = 1;
  next = 1;

  constructor(table: Table, arena: Arena) {
    this.#table = table;
    this.#arena = arena;
  }

  /** Bytes of what `write` writes next. */
  get bytes(): number {
    return this.#batches.reduce((sum, batch) => sum + batch.bytes, 0);
  }

  /**
   * Reads the runs that an earlier process left, and returns their size in bytes.
   *
   * @throws {StorageError} CORRUPT if a run is malformed or missing. LMDB has no checksums.
   */
  replay(memtable: Memtable): number {
    let bytes = 0;
    for (const { key, value } of this.#table.rows(null, null)) {
      if (key.length !== U48_BYTES) throw corrupt(`a batch has a key of ${key.length} bytes`);
      const number = readU48(key, 0);
      if (bytes === 0) this.first = number;
      else if (number !== this.next) throw corrupt(`batch ${this.next} is missing`);
      this.next = number + 1;
      replayBatch(number, value, memtable);
      bytes += value.length;
    }
    return bytes;
  }

  /** @returns false if the value is large: whoever writes the journal brings it to its table at once. */
  add(memtable: Memtable, row: number): boolean {
    const [keyBytes, valueBytes] = [memtable.keyBytes(row), memtable.valueBytes(row)];
    const isLarge = valueBytes >= LARGE_BYTES;
    const length = HEADER_BYTES + keyBytes + (isLarge ? 0 : Math.max(0, valueBytes));
    let batch = this.#batches.at(-1);
    if (!batch || batch.bytes + length > batch.block.length) {
      batch = { block: this.#arena.allocate(length), bytes: 0 };
      this.#batches.push(batch);
    }
    const { block, bytes: at } = batch;
    const valueLength = isLarge ? WRITTEN_THROUGH : valueBytes < 0 ? TOMBSTONE : valueBytes;
    writeU48(block, keyBytes * 2 ** 32 + valueLength, at); // both lengths at once
    memtable.copy(row, block, at + HEADER_BYTES, length - HEADER_BYTES);
    batch.bytes += length;
    return !isLarge;
  }

  /** Within a transaction below. */
  write(): OnCommit {
    for (const [i, { block, bytes }] of this.#batches.entries()) {
      this.#table.put(u48(this.next + i), block.subarray(0, bytes));
    }
    return () => {
      this.next += this.#batches.length;
      this.#arena.release(this.#batches.map(({ block }) => block));
      this.#batches = [];
    };
  }

  /**
   * Within a transaction below: removes runs before the number `needed`, a few of the oldest. A later one has whatever
   * else was written of the same keys.
   */
  truncate(firstNeeded: number): OnCommit {
    const end = Math.min(firstNeeded, this.first + MAX_BATCHES_REMOVED);
    for (let batch = this.first; batch < end; batch += 1) this.#table.remove(u48(batch));
    return () => {
      this.first = end;
    };
  }
}

/** Runs removed in one transaction, so that none takes long. */
const MAX_BATCHES_REMOVED = 4;

function replayBatch(number: number, batch: Buffer, memtable: Memtable): void {
  for (let at = 0; at < batch.length; ) {
    const keyAt = at + HEADER_BYTES;
    if (keyAt > batch.length) throw corrupt(`batch ${number} ends inside a row header`);
    const keyEnd = keyAt + batch.readUInt16BE(at);
    const bytes = batch.readUInt32BE(at + 2);
    const key = batch.subarray(keyAt, keyEnd);
    at = bytes >= WRITTEN_THROUGH ? keyEnd : keyEnd + bytes;
    if (at > batch.length) throw corrupt(`batch ${number} ends inside a row`);
    if (key.length < 1 || key.length > KEY_BYTES_MAX) {
      throw corrupt(`batch ${number} has a row with a key of ${key.length} bytes`);
    }
    if (bytes === WRITTEN_THROUGH) memtable.markWrittenThrough(key);
    else memtable.write(key, bytes === TOMBSTONE ? null : batch.subarray(keyEnd, at));
  }
}

function corrupt(reason: string): StorageError {
  return new StorageError('CORRUPT', `the database journal is corrupt: ${reason}`);
}
