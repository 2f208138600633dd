import { StorageError } from '../../util/errors.ts';
import type { Arena, Memtable } from './memtable.ts';
import type { OnCommit } from './overlay-table.ts';
import { KEY_BYTES_MAX, type Table } from './store.ts';
import { readU48, U48_BYTES, u48, writeU48 } from './u48.ts';

const HEADER_BYTES = 6;
const TOMBSTONE = 0xffff_ffff;
/** Marks a row whose value was written directly to the backing table. */
const WRITTEN_THROUGH = 0xffff_fffe;
/**
 * LMDB stores values of at least this size on their own pages, so journaling them would only write
 * them twice.
 */
const LARGE_VALUE_BYTES = 8192;

/** Consecutive journal rows, stored as one LMDB value. */
type JournalBatch = { readonly block: Buffer; bytes: number };

/**
 * An append-only record of the writes that have not been flushed to the backing table. It consists
 * of batches, keyed by consecutive numbers. Each row is appended as it is written, while it is
 * still in the CPU cache:
 *
 *     u16 key length   u32 value length, TOMBSTONE or WRITTEN_THROUGH   key   value
 */
export class Journal {
  readonly #table: Table;
  readonly #arena: Arena;
  /** Batches that have not been written to the journal table yet. */
  #batches: JournalBatch[] = [];
  /** The numbers of the oldest stored batch and of the next batch. Only this class sets them. */
  first = 1;
  next = 1;

  constructor(table: Table, arena: Arena) {
    this.#table = table;
    this.#arena = arena;
  }

  /** The number of bytes that the next `write` will store. */
  get bytes(): number {
    return this.#batches.reduce((sum, batch) => sum + batch.bytes, 0);
  }

  /**
   * Replays the stored batches into a memtable, and returns their size in bytes.
   *
   * @throws {StorageError} CORRUPT if a batch is malformed or missing. LMDB has no checksums.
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
      // Sorting all rows at the first write would block a running node for an election timeout.
      memtable.updateIndex();
      bytes += value.length;
    }
    return bytes;
  }

  /**
   * Appends a row.
   * @returns false if the value is too large to journal. The caller must then write it to the
   * backing table in the same transaction as the journal.
   */
  add(memtable: Memtable, row: number): boolean {
    const [keyBytes, valueBytes] = [memtable.keyBytes(row), memtable.valueBytes(row)];
    const isLarge = valueBytes >= LARGE_VALUE_BYTES;
    const length = HEADER_BYTES + keyBytes + (isLarge ? 0 : Math.max(0, valueBytes));
    let batch = this.#batches.at(-1);
    if (!batch || batch.bytes + length > batch.block.length) {
      batch = { block: this.#arena.allocate(length), bytes: 0 };
      this.#batches.push(batch);
    }
    const { block, bytes: at } = batch;
    const valueLength = isLarge ? WRITTEN_THROUGH : valueBytes < 0 ? TOMBSTONE : valueBytes;
    writeU48(block, keyBytes * 2 ** 32 + valueLength, at); // Writes both lengths.
    memtable.copy(row, block, at + HEADER_BYTES, length - HEADER_BYTES);
    batch.bytes += length;
    return !isLarge;
  }

  /** Stores the pending batches. Must be called inside a transaction of the backing store. */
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
   * Removes a few of the oldest batches before `firstNeeded`. This is safe because their rows are
   * flushed, and newer writes are in later batches. Must be called inside a transaction of the
   * backing store.
   */
  truncate(firstNeeded: number): OnCommit {
    const end = Math.min(firstNeeded, this.first + MAX_BATCHES_REMOVED);
    for (let batch = this.first; batch < end; batch += 1) this.#table.remove(u48(batch));
    return () => {
      this.first = end;
    };
  }
}

/** Limits the batches removed per transaction, to keep transactions short. */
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
