import { assert } from '../../util/assert.ts';
import { type ByteSlice, copyBytes, hashKey } from './byte-slice.ts';
import { SortedIndex } from './sorted-index.ts';
import { type DraftMerger, KEY_BYTES_MAX, type RowUpdate } from './store.ts';

/** The fields that `#metadata` holds for each row. */
const BLOCK = 0;
const OFFSET = 1;
const KEY_BYTES = 2;
/** The value length, TOMBSTONE or WRITTEN_THROUGH. */
const VALUE_BYTES = 3;
/** The longest value that fits without moving the row. */
const CAPACITY = 4;
/** The epoch in which the row was last written, or 0 if it has been flushed since. */
const EPOCH = 5;
const FIELD_COUNT = 6;

const TOMBSTONE = -1;
/** The value is in the backing store. */
const WRITTEN_THROUGH = -2;
const NONE = -1;
const BLOCK_BYTES = 1 << 20;
const MAX_FREE_BLOCKS = 64;
/** The number of bytes prefetched per row: three cache lines. */
const PREFETCH_BYTES = 192;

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

/**
 * An in-memory table with a hash index for lookups and a sorted index for scans. A row holds a
 * value or a tombstone, and is identified by its number.
 *
 * Keys and values are packed into large blocks, and all other data is in typed arrays, so the
 * number of rows does not affect garbage collection.
 */
export class Memtable {
  readonly #arena: Arena;
  readonly #drafts: DraftMerger | null;
  #blocks: Buffer[] = [];
  /** The index of the block that receives new rows. */
  #currentBlock = 0;
  /** The offset of the first free byte in the current block. */
  #blockEnd = 0;
  #bytes = 0;
  #count = 0;
  #metadata = new Int32Array(64 * FIELD_COUNT);
  /**
   * An open-addressing hash table with linear probing. Each slot holds two numbers: the key hash,
   * and the row number plus one (0 marks an empty slot).
   */
  #slots = new Int32Array(256);
  readonly #index = new SortedIndex((row, key) => {
    const at = this.#field(row, OFFSET);
    return key.set(this.#blockOf(row), at, at + this.#field(row, KEY_BYTES));
  });
  /** Increases with each `seal`. */
  #epoch = 1;
  /**
   * The sealed, unflushed values of rows that were overwritten since `seal`. Null unless
   * `preserveSealed` is enabled.
   */
  #sealedValues: Memtable | null = null;

  constructor(arena: Arena, drafts: DraftMerger | null = null) {
    this.#arena = arena;
    this.#drafts = drafts;
  }

  /** The number of rows, including tombstones. */
  get size(): number {
    return this.#count;
  }

  /** The memory used by keys and values, including values that were replaced by longer ones. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Ends the current epoch, so that a flush writes all rows with their current values. */
  seal(): void {
    this.#epoch += 1;
    if (this.#sealedValues?.size) this.#sealedValues.clear();
  }

  /**
   * Sets whether a sealed value is preserved when its row is overwritten. It may only be enabled
   * when nothing has been written since `seal`.
   */
  preserveSealed(isEnabled: boolean): void {
    this.#sealedValues = isEnabled ? new Memtable(this.#arena) : null;
  }

  /**
   * Returns the sealed value of a row, null to remove the row, or undefined if there is nothing to
   * flush.
   */
  valueToFlush(row: number): Buffer | null | undefined {
    const epoch = this.#field(row, EPOCH);
    if (epoch === 0) return undefined;
    if (epoch < this.#epoch) return this.isWrittenThrough(row) ? undefined : this.valueOf(row);
    const sealed = this.#sealedValues?.size ? this.#sealedValues.find(this.keyOf(row)) : NONE;
    return sealed === NONE ? undefined : this.#sealedValues?.valueOf(sealed);
  }

  /** Whether the row is unchanged since it was last flushed. */
  isFlushed(row: number): boolean {
    return this.#field(row, EPOCH) === 0;
  }

  /** Records that the result of `valueToFlush` is in the backing store. */
  markFlushed(row: number): void {
    if (this.#field(row, EPOCH) < this.#epoch) this.#metadata[row * FIELD_COUNT + EPOCH] = 0;
  }

  /** All row numbers, in key order. */
  get sortedRows(): Int32Array {
    this.updateIndex();
    return this.#index.sortedRows;
  }

  /** Prefetches the rows whose keys have these hashes, where they exist. */
  prefetch(hashes: Int32Array): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    const rows = new Int32Array(hashes.length);
    // Read all the first slots in a separate loop, so that their cache misses overlap too.
    for (let i = 0; i < rows.length; i += 1) {
      rows[i] = (slots[((2 * (hashes[i] as number)) & mask) + 1] as number) - 1;
    }
    for (let i = 0; i < rows.length; i += 1) {
      if (rows[i] === NONE) continue;
      const hash = hashes[i] as number;
      let slot = (2 * hash) & mask;
      while (slots[slot] !== hash && slots[slot + 1] !== 0) slot = (slot + 2) & mask;
      rows[i] = (slots[slot + 1] as number) - 1;
    }
    this.prefetchRows(rows);
  }

  /**
   * Loads rows into the CPU cache. The reads are independent, so the CPU overlaps their cache
   * misses.
   */
  prefetchRows(rows: Int32Array): number {
    let sum = 0;
    for (const row of rows) if (row !== NONE) sum ^= this.#field(row, OFFSET);
    for (const row of rows) {
      if (row === NONE) continue;
      const block = this.#blockOf(row);
      const at = this.#field(row, OFFSET);
      for (let i = at; i < at + PREFETCH_BYTES && i < block.length; i += 64)
        sum ^= block[i] as number;
    }
    // Returning the sum keeps the compiler from eliminating the reads.
    return sum;
  }

  /** Returns the row number for a key, or -1. */
  find(key: Uint8Array): number {
    checkKeyLength(key.length);
    const row = this.#find(key, 0, key.length, hashKey(key, 0, key.length));
    return row === NONE || this.isWrittenThrough(row) ? NONE : row;
  }

  /** Whether the value is in the backing store, in which case the row counts as absent here. */
  isWrittenThrough(row: number): boolean {
    return this.#field(row, VALUE_BYTES) === WRITTEN_THROUGH;
  }

  /**
   * Records that the backing store has the value, and reclaims its space if it was allocated last.
   */
  markWrittenThrough(key: Uint8Array): void {
    const row = this.#find(key, 0, key.length, hashKey(key, 0, key.length));
    if (row === NONE) return;
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = WRITTEN_THROUGH;
    const valueAt = this.#field(row, OFFSET) + key.length;
    const isLast = valueAt + this.#field(row, CAPACITY) === this.#blockEnd;
    if (!isLast || this.#field(row, BLOCK) !== this.#currentBlock) return;
    this.#bytes -= this.#blockEnd - valueAt;
    this.#blockEnd = valueAt;
    this.#metadata[row * FIELD_COUNT + CAPACITY] = 0;
  }

  /** Returns a view that is valid until the next write, or null for a tombstone. */
  valueOf(row: number): Buffer | null {
    const bytes = this.#field(row, VALUE_BYTES);
    if (bytes < 0) return null;
    const at = this.#field(row, OFFSET) + this.#field(row, KEY_BYTES);
    return this.#blockOf(row).subarray(at, at + bytes);
  }

  /** Returns a view of the key. */
  keyOf(row: number): Buffer {
    const at = this.#field(row, OFFSET);
    return this.#blockOf(row).subarray(at, at + this.#field(row, KEY_BYTES));
  }

  keyBytes(row: number): number {
    return this.#field(row, KEY_BYTES);
  }

  /** Returns the value length, which is negative if the row has no value. */
  valueBytes(row: number): number {
    return this.#field(row, VALUE_BYTES);
  }

  /** Copies the first `bytes` bytes of a row, which is the key followed by the value. */
  copy(row: number, target: Buffer, at: number, bytes: number): void {
    const start = this.#field(row, OFFSET);
    copyBytes(this.#blockOf(row), start, start + bytes, target, at);
  }

  /**
   * Copies a key and value into the memtable and returns the row number. Null writes a tombstone.
   */
  write(key: Uint8Array, value: Uint8Array | null): number {
    const row = this.#reserve(key, value?.length ?? 0);
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = value?.length ?? TOMBSTONE;
    if (value !== null) this.#blockOf(row).set(value, this.#valueAt(row));
    return row;
  }

  /** Adds new rows to the sorted index. Ordered reads call this first. */
  updateIndex(): void {
    this.#index.extend(this.#count);
  }

  /**
   * Writes the value that `update` derives from `previous`, and returns the row number. If
   * `previous` is omitted, the value is a draft.
   */
  insertUpdated(
    key: Uint8Array,
    length: number,
    update: RowUpdate,
    previous?: Buffer | null,
  ): number {
    const row = this.#reserve(key, length);
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = length;
    update.revise(previous, 0, this.#blockOf(row), this.#valueAt(row));
    return row;
  }

  /**
   * Updates a value in place and returns the row number. Returns -1, with no effect, if the caller
   * must use `insertUpdated` instead.
   */
  updateInPlace({ bytes, start, end }: ByteSlice, length: number, update: RowUpdate): number {
    const row = this.#find(bytes, start, end, hashKey(bytes, start, end));
    if (row === NONE || this.#field(row, VALUE_BYTES) < 0) return NONE;
    if (length > this.#field(row, CAPACITY)) return NONE;
    const block = this.#blockOf(row);
    const at = this.#valueAt(row);
    // A draft cannot hold a lease, and cannot account for a flush of this memtable that is in
    // progress.
    const canKeepDraft = update.mayDraft && this.#sealedValues === null;
    if (!canKeepDraft && this.#drafts?.isDraft(block, at)) return NONE;
    this.#markDirty(row);
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = length;
    update.revise(block, at, block, at);
    return row;
  }

  /** Yields the row numbers from `from` (inclusive) to `to` (exclusive). Null means unbounded. */
  *between(from: Uint8Array | null, to: Uint8Array | null, descending: boolean): Iterable<number> {
    this.updateIndex();
    for (const row of this.#index.between(from, to, descending))
      if (!this.isWrittenThrough(row)) yield row;
  }

  /** Removes all rows and returns their blocks to the arena. */
  clear(): void {
    this.#arena.release(this.#blocks);
    this.#blocks = [];
    [this.#currentBlock, this.#blockEnd, this.#bytes, this.#count] = [0, 0, 0, 0];
    this.#slots.fill(0);
    this.#index.clear();
  }

  #field(row: number, field: number): number {
    return this.#metadata[row * FIELD_COUNT + field] as number;
  }

  /** Finds or adds the row for a key, with capacity for a value of `length` bytes. */
  #reserve(key: Uint8Array, length: number): number {
    checkKeyLength(key.length);
    const hash = hashKey(key, 0, key.length);
    const row = this.#find(key, 0, key.length, hash);
    if (row === NONE) return this.#add(key, length, hash);
    this.#markDirty(row);
    if (length > this.#field(row, CAPACITY)) this.#allocate(row, key, length);
    return row;
  }

  /** Prepares a row for being overwritten, preserving its sealed value if required. */
  #markDirty(row: number): void {
    const epoch = this.#field(row, EPOCH);
    if (epoch > 0 && epoch < this.#epoch && this.#sealedValues && !this.isWrittenThrough(row)) {
      this.#sealedValues.write(this.keyOf(row), this.valueOf(row));
    }
    this.#metadata[row * FIELD_COUNT + EPOCH] = this.#epoch;
  }

  #valueAt(row: number): number {
    return this.#field(row, OFFSET) + this.#field(row, KEY_BYTES);
  }

  #blockOf(row: number): Buffer {
    return this.#blocks[this.#field(row, BLOCK)] as Buffer;
  }

  /** Looks up the key that occupies `bytes` from `start` to `end`. */
  #find(bytes: Uint8Array, start: number, end: number, hash: number): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    for (let slot = (2 * hash) & mask; ; slot = (slot + 2) & mask) {
      const row = (slots[slot + 1] as number) - 1;
      if (row === NONE) return NONE;
      if (slots[slot] === hash && this.#keyEquals(row, bytes, start, end)) return row;
    }
  }

  #add(key: Uint8Array, length: number, hash: number): number {
    const row = this.#count;
    if ((row + 1) * FIELD_COUNT > this.#metadata.length) {
      const grown = new Int32Array(this.#metadata.length * 2);
      grown.set(this.#metadata);
      this.#metadata = grown;
    }
    if ((row + 1) * 4 > this.#slots.length) this.#rehash();
    this.#count += 1;
    this.#metadata[row * FIELD_COUNT + EPOCH] = this.#epoch;
    this.#allocate(row, key, length);
    this.#insertSlot(row, hash);
    return row;
  }

  #insertSlot(row: number, hash: number): void {
    const mask = this.#slots.length - 1;
    let slot = (2 * hash) & mask;
    while (this.#slots[slot + 1] !== 0) slot = (slot + 2) & mask;
    this.#slots[slot] = hash;
    this.#slots[slot + 1] = row + 1;
  }

  #rehash(): void {
    const oldSlots = this.#slots;
    this.#slots = new Int32Array(oldSlots.length * 2);
    for (let slot = 0; slot < oldSlots.length; slot += 2) {
      const row = (oldSlots[slot + 1] as number) - 1;
      if (row !== NONE) this.#insertSlot(row, oldSlots[slot] as number);
    }
  }

  /** Allocates space for a key and a value of `length` bytes, and copies the key into it. */
  #allocate(row: number, key: Uint8Array, length: number): void {
    const bytes = key.length + length;
    if (this.#blockEnd + bytes > (this.#blocks[this.#currentBlock]?.length ?? 0)) {
      this.#currentBlock = this.#blocks.push(this.#arena.allocate(bytes)) - 1;
      this.#blockEnd = 0;
    }
    const start = row * FIELD_COUNT;
    this.#metadata[start + BLOCK] = this.#currentBlock;
    this.#metadata[start + OFFSET] = this.#blockEnd;
    this.#metadata[start + KEY_BYTES] = key.length;
    this.#metadata[start + CAPACITY] = length;
    (this.#blocks[this.#currentBlock] as Buffer).set(key, this.#blockEnd);
    this.#blockEnd += bytes;
    this.#bytes += bytes;
  }

  #keyEquals(row: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#field(row, KEY_BYTES) !== end - start) return false;
    const block = this.#blockOf(row);
    let at = this.#field(row, OFFSET);
    for (let i = start; i < end; i += 1, at += 1) if (bytes[i] !== block[at]) return false;
    return true;
  }
}

function checkKeyLength(bytes: number): void {
  if (bytes < 1 || bytes > KEY_BYTES_MAX)
    assert(false, `a key must have 1 to ${KEY_BYTES_MAX} bytes`);
}
