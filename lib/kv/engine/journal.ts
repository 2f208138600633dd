import { StorageError } from '../../util/errors.ts';
import type { Arena, Memtable } from './memtable.ts';
import type { OnCommit } from './overlay-table.ts';
import { KEY_BYTES_MAX, type Table } from './store.ts';
import { readU48BE, U48_BYTES, u48, writeU48BE } from './u48.ts';

const HEADER_BYTES = 6;

/** Stands for the value of a row that was removed. */
export const REMOVED = 0xffff_ffff;
/** Stands for a value that was written to the backing table in the same transaction. */
export const WRITTEN_THROUGH = 0xffff_fffe;
type Marker = typeof REMOVED | typeof WRITTEN_THROUGH;

/** A row of the journal. The buffers are views of its batch. */
export type JournalRow = { readonly key: Buffer; readonly value: Buffer | Marker };

/** Consecutive journal rows, stored as one LMDB value. */
type JournalBatch = { readonly block: Buffer; bytes: number };

/** Limits the batches removed per transaction, to keep transactions short. */
const MAX_BATCHES_REMOVED = 32;

/**
 * An append-only record of the writes that have not been flushed to the backing table. It consists
 * of batches, keyed by consecutive numbers. Each row is appended as it is written, while it is
 * still in the CPU cache:
 *
 *     u16 key length   u32 value length, REMOVED or WRITTEN_THROUGH   key   value
 */
export class Journal {
  readonly #table: Table;
  readonly #arena: Arena;
  /** Batches that have not been written to the journal table yet. */
  #batches: JournalBatch[] = [];
  /** The numbers of the oldest stored batch and of the next batch. Only this class sets them. */
  first = 1;
  next = 1;
  /** The total size of the batches that this object has replayed or stored. */
  totalBytes = 0;

  constructor(table: Table, arena: Arena) {
    this.#table = table;
    this.#arena = arena;
  }

  /** The number of bytes that the next `write` will store. */
  get pendingBytes(): number {
    return this.#batches.reduce((sum, batch) => sum + batch.bytes, 0);
  }

  /**
   * Yields the stored rows, oldest first. No cursor stays open, so the caller may pause.
   *
   * @throws {StorageError} CORRUPT if a batch is malformed or missing.
   */
  *replay(): Iterable<JournalRow> {
    for (let from: Buffer | null = null; ; from = u48(this.next)) {
      const [batch] = this.#table.rows(from, null);
      if (!batch) return;
      const { key, value } = batch;
      if (key.length !== U48_BYTES) throw corrupt(`a batch has a key of ${key.length} bytes`);
      const number = readU48BE(key, 0);
      if (from === null) this.first = number;
      else if (number !== this.next) throw corrupt(`batch ${this.next} is missing`);
      this.next = number + 1;
      this.totalBytes += value.length;
      yield* decodeBatch(number, value);
    }
  }

  /** Appends a row of a memtable, which must have a value. */
  add(memtable: Memtable, row: number): void {
    const [keyBytes, valueBytes] = [memtable.keyBytes(row), memtable.valueBytes(row)];
    const bytes = keyBytes + valueBytes;
    const batch = this.#append(keyBytes, valueBytes, bytes);
    memtable.copy(row, batch.block, batch.bytes - bytes, bytes);
  }

  addMarker(key: Uint8Array, marker: Marker): void {
    const batch = this.#append(key.length, marker, key.length);
    batch.block.set(key, batch.bytes - key.length);
  }

  /** Appends the header of a row and space for its `bytes` bytes, and returns its batch. */
  #append(keyBytes: number, valueLength: number, bytes: number): JournalBatch {
    const length = HEADER_BYTES + bytes;
    let batch = this.#batches.at(-1);
    if (!batch || batch.bytes + length > batch.block.length) {
      batch = { block: this.#arena.allocate(length), bytes: 0 };
      this.#batches.push(batch);
    }
    writeU48BE(batch.block, keyBytes * 2 ** 32 + valueLength, batch.bytes); // Writes both lengths.
    batch.bytes += length;
    return batch;
  }

  /** Stores the pending batches. Must be called inside a transaction of the backing store. */
  write(): OnCommit {
    for (const [i, { block, bytes }] of this.#batches.entries()) {
      this.#table.put(u48(this.next + i), block.subarray(0, bytes));
    }
    return () => {
      this.next += this.#batches.length;
      this.totalBytes += this.pendingBytes;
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

/** @throws {StorageError} CORRUPT if the batch is malformed. */
export function* decodeBatch(number: number, batch: Buffer): Iterable<JournalRow> {
  for (let at = 0; at < batch.length;) {
    const keyAt = at + HEADER_BYTES;
    if (keyAt > batch.length) throw corrupt(`batch ${number} ends inside a row header`);
    const keyEnd = keyAt + batch.readUInt16BE(at);
    const bytes = batch.readUInt32BE(at + 2);
    const isMarker = bytes === REMOVED || bytes === WRITTEN_THROUGH;
    const key = batch.subarray(keyAt, keyEnd);
    at = isMarker ? keyEnd : keyEnd + bytes;
    if (at > batch.length) throw corrupt(`batch ${number} ends inside a row`);
    if (key.length < 1 || key.length > KEY_BYTES_MAX) {
      throw corrupt(`batch ${number} has a row with a key of ${key.length} bytes`);
    }
    yield { key, value: isMarker ? bytes : batch.subarray(keyEnd, at) };
  }
}

function corrupt(reason: string): StorageError {
  return new StorageError('CORRUPT', `the database journal is corrupt: ${reason}`);
}
