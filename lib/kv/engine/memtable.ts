import { assert } from '../../util/assert.ts';
import { ViewCache } from '../../util/view-cache.ts';
import { type ByteSlice, copyBytes, hashKey } from './byte-slice.ts';
import { HashIndex, NO_ROW } from './hash-index.ts';
import { BLOCK, CAPACITY, EPOCH, KEY_BYTES, OFFSET, RowFields, VALUE_BYTES } from './row-fields.ts';
import { SortedIndex } from './sorted-index.ts';
import { type DraftMerger, KEY_BYTES_MAX, type RowUpdate, type ScannedRow } from './store.ts';

const TOMBSTONE = -1;
const FLUSHED = 0;
/** The fields and indexes take about 60 bytes per row, so tiny rows count as this size. */
const ROW_BYTES_MIN = 128;
/** The number of bytes prefetched per row: three cache lines. */
const PREFETCH_BYTES = 192;
/** A put copies its row between two copies of its value, whose view must stay cached. */
const ROW_VIEWS = new ViewCache();

/**
 * An in-memory table with a hash index for lookups and a sorted index for scans. A row holds a
 * value or a tombstone, and is identified by its number.
 *
 * Keys and values are packed into large blocks, and all other data is in typed arrays, so the
 * number of rows does not affect garbage collection. Only `clear` releases memory.
 */
export class Memtable {
  readonly #arena: Arena;
  readonly #drafts: DraftMerger | null;
  #blocks: Buffer[] = [];
  /** The offset of the first free byte in the last block. */
  #blockEnd = 0;
  /** The bytes and rows that were allocated, including those that are no longer in use. */
  #allocatedBytes = 0;
  #allocatedRows = 0;
  #liveBytes = 0;
  #epoch = 1;
  readonly #fields = new RowFields();
  readonly #hashes = new HashIndex(this.#fields);
  readonly #order = new SortedIndex((row, key) => {
    const at = this.#fields.get(row, OFFSET);
    return key.set(this.#blockOf(row), at, at + this.keyBytes(row));
  });

  constructor(arena: Arena, drafts: DraftMerger | null = null) {
    this.#arena = arena;
    this.#drafts = drafts;
  }

  /** The number of rows, including tombstones. */
  get size(): number {
    return this.#hashes.size;
  }

  /** The size of the keys and values. */
  get bytes(): number {
    return this.#liveBytes;
  }

  /** The memory in use, including that of deleted rows and of values that had to move. */
  get footprint(): number {
    return Math.max(this.#allocatedBytes, this.#allocatedRows * ROW_BYTES_MIN);
  }

  /** The part of `footprint` that the current rows need. */
  get liveFootprint(): number {
    return Math.max(this.#liveBytes, this.size * ROW_BYTES_MIN);
  }

  /** Starts a new epoch, which makes the rows that have been written so far due for a flush. */
  seal(): void {
    this.#epoch += 1;
  }

  /** Whether the row was written before `seal`, and has not been flushed since. */
  isDue(row: number): boolean {
    const epoch = this.#fields.get(row, EPOCH);
    return epoch !== FLUSHED && epoch < this.#epoch;
  }

  /** Whether the backing table has the row as it is here. */
  isFlushed(row: number): boolean {
    return this.#fields.get(row, EPOCH) === FLUSHED;
  }

  markFlushed(row: number): void {
    this.#fields.set(row, EPOCH, FLUSHED);
  }

  /** Prefetches the rows whose keys have these hashes, where they exist. */
  prefetch(hashes: Int32Array): void {
    this.prefetchRows(this.#hashes.firstOfEach(hashes));
  }

  /**
   * Loads rows into the CPU cache. The reads are independent, so the CPU overlaps their cache
   * misses.
   */
  prefetchRows(rows: Int32Array): number {
    let sum = 0;
    for (const row of rows) if (row !== NO_ROW) sum ^= this.#fields.get(row, OFFSET);
    for (const row of rows) {
      if (row === NO_ROW) continue;
      const block = this.#blockOf(row);
      const at = this.#fields.get(row, OFFSET);
      for (let i = at; i < at + PREFETCH_BYTES && i < block.length; i += 64)
        sum ^= block[i] as number;
    }
    // Returning the sum keeps the compiler from eliminating the reads.
    return sum;
  }

  /** Returns the row number for a key, or NO_ROW. */
  find(key: Uint8Array): number {
    if (this.size === 0) return NO_ROW;
    return this.#find(key, 0, key.length, hashKey(key, 0, key.length));
  }

  /** Returns a view that is valid until the next write, or null for a tombstone. */
  valueOf(row: number): Buffer | null {
    const bytes = this.valueBytes(row);
    if (bytes === TOMBSTONE) return null;
    const at = this.#valueAt(row);
    return this.#blockOf(row).subarray(at, at + bytes);
  }

  /** Returns a view of the key. */
  keyOf(row: number): Buffer {
    const at = this.#fields.get(row, OFFSET);
    return this.#blockOf(row).subarray(at, at + this.keyBytes(row));
  }

  /** Points `target` at a row, without creating views. */
  locate(row: number, target: ScannedRow): void {
    const block = this.#blockOf(row);
    const at = this.#fields.get(row, OFFSET);
    const valueAt = at + this.keyBytes(row);
    target.valueBytes = this.valueBytes(row);
    target.key.set(block, at, valueAt);
    target.value.set(block, valueAt, valueAt + target.valueBytes);
  }

  keyBytes(row: number): number {
    return this.#fields.get(row, KEY_BYTES);
  }

  /** Returns the value length, which is negative for a tombstone. */
  valueBytes(row: number): number {
    return this.#fields.get(row, VALUE_BYTES);
  }

  /** Copies the first `bytes` bytes of a row, which is the key followed by the value. */
  copy(row: number, target: Buffer, at: number, bytes: number): void {
    const start = this.#fields.get(row, OFFSET);
    copyBytes(this.#blockOf(row), start, start + bytes, target, at, ROW_VIEWS);
  }

  /**
   * Copies a key and value into the memtable and returns the row number. Null writes a tombstone.
   */
  write(key: Uint8Array, value: Uint8Array | null): number {
    const row = this.#reserve(key, value?.length ?? TOMBSTONE);
    if (value !== null) this.#blockOf(row).set(value, this.#valueAt(row));
    return row;
  }

  /**
   * Writes the value that `update` derives from `previous`, and returns the row number. If
   * `previous` is undefined, the value is a draft.
   */
  insertUpdated(
    key: Uint8Array,
    length: number,
    update: RowUpdate,
    previous: Buffer | null | undefined,
  ): number {
    const row = this.#reserve(key, length);
    update.write(previous, 0, this.#blockOf(row), this.#valueAt(row));
    return row;
  }

  /**
   * Updates a value in place and returns the row number. Returns NO_ROW, with no effect, if the
   * caller must use `insertUpdated` instead.
   */
  updateInPlace({ bytes, start, end }: ByteSlice, length: number, update: RowUpdate): number {
    const row = this.#find(bytes, start, end, hashKey(bytes, start, end));
    if (row === NO_ROW || this.valueBytes(row) === TOMBSTONE) return NO_ROW;
    if (length > this.#fields.get(row, CAPACITY)) return NO_ROW;
    const block = this.#blockOf(row);
    const at = this.#valueAt(row);
    // A draft cannot hold a lease.
    if (!update.mayDraft && this.#drafts?.isDraft(block, at)) return NO_ROW;
    this.#markWritten(row, length);
    update.write(block, at, block, at);
    return row;
  }

  /** Removes a row without leaving a tombstone. Views of its key and value remain valid. */
  delete(row: number): void {
    this.#order.remove(row);
    this.#hashes.remove(row);
    this.#liveBytes -= this.keyBytes(row) + Math.max(0, this.valueBytes(row));
  }

  /** Yields the row numbers from `from` (inclusive) to `to` (exclusive). Null means unbounded. */
  between(from: Uint8Array | null, to: Uint8Array | null, descending = false): Iterable<number> {
    return this.#order.between(from, to, descending);
  }

  /** Removes all rows and returns their blocks to the arena. */
  clear(): void {
    if (this.#allocatedRows === 0) return;
    this.#arena.release(this.#blocks);
    this.#blocks = [];
    this.#blockEnd = this.#allocatedBytes = this.#allocatedRows = this.#liveBytes = 0;
    this.#hashes.clear();
    this.#order.clear();
  }

  /** Finds or adds the row for a key, and prepares it for a value of `length` bytes. */
  #reserve(key: Uint8Array, length: number): number {
    checkKeyLength(key.length);
    const hash = hashKey(key, 0, key.length);
    let row = this.#find(key, 0, key.length, hash);
    if (row === NO_ROW) row = this.#add(key, Math.max(0, length), hash);
    else if (length > this.#fields.get(row, CAPACITY)) this.#allocate(row, key, length);
    this.#markWritten(row, length);
    return row;
  }

  #markWritten(row: number, length: number): void {
    this.#liveBytes += Math.max(0, length) - Math.max(0, this.valueBytes(row));
    this.#fields.set(row, VALUE_BYTES, length);
    if (this.isFlushed(row)) this.#fields.set(row, EPOCH, this.#epoch);
  }

  #valueAt(row: number): number {
    return this.#fields.get(row, OFFSET) + this.keyBytes(row);
  }

  #blockOf(row: number): Buffer {
    return this.#blocks[this.#fields.get(row, BLOCK)] as Buffer;
  }

  /** Looks up the key that occupies `bytes` from `start` to `end`. */
  #find(bytes: Uint8Array, start: number, end: number, hash: number): number {
    let row = this.#hashes.first(hash);
    while (row !== NO_ROW && !this.#keyEquals(row, bytes, start, end)) {
      row = this.#hashes.next(row, hash);
    }
    return row;
  }

  #add(key: Uint8Array, capacity: number, hash: number): number {
    const row = this.#allocatedRows;
    this.#allocatedRows += 1;
    this.#liveBytes += key.length;
    this.#fields.extendTo(row);
    this.#fields.set(row, KEY_BYTES, key.length);
    this.#fields.set(row, VALUE_BYTES, TOMBSTONE);
    this.#fields.set(row, EPOCH, this.#epoch);
    this.#allocate(row, key, capacity);
    this.#hashes.insert(row, hash);
    this.#order.insert(row);
    return row;
  }

  /** Allocates space for a key and a value of `capacity` bytes, and copies the key into it. */
  #allocate(row: number, key: Uint8Array, capacity: number): void {
    const bytes = key.length + capacity;
    if (this.#blockEnd + bytes > (this.#blocks.at(-1)?.length ?? 0)) {
      this.#blocks.push(this.#arena.allocate(bytes));
      this.#blockEnd = 0;
    }
    this.#fields.set(row, BLOCK, this.#blocks.length - 1);
    this.#fields.set(row, OFFSET, this.#blockEnd);
    this.#fields.set(row, CAPACITY, capacity);
    this.#blockOf(row).set(key, this.#blockEnd);
    this.#blockEnd += bytes;
    this.#allocatedBytes += bytes;
  }

  #keyEquals(row: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.keyBytes(row) !== end - start) return false;
    const block = this.#blockOf(row);
    let at = this.#fields.get(row, OFFSET);
    for (let i = start; i < end; i += 1, at += 1) if (bytes[i] !== block[at]) return false;
    return true;
  }
}

export function checkKeyLength(bytes: number): void {
  if (bytes < 1 || bytes > KEY_BYTES_MAX)
    assert(false, `a key must have 1 to ${KEY_BYTES_MAX} bytes`);
}

const BLOCK_BYTES = 1 << 20;
const MAX_FREE_BLOCKS = 64;

/**
 * A pool of memory blocks that tables share. Blocks are reused because frequent allocation outside
 * the V8 heap triggers full garbage collections.
 */
export class Arena {
  readonly #free: Buffer[] = [];

  allocate(bytes: number): Buffer {
    if (bytes > BLOCK_BYTES) return Buffer.allocUnsafeSlow(bytes);
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
  }

  release(blocks: readonly Buffer[]): void {
    const standard = blocks.filter(({ length }) => length === BLOCK_BYTES);
    this.#free.push(...standard.slice(0, MAX_FREE_BLOCKS - this.#free.length));
  }
}
