import { assert } from '../../util/assert.ts';
import { type ByteSlice, copyBytes, hashKey } from './byte-slice.ts';
import { SortedIndex } from './sorted-index.ts';
import { type DraftMerger, KEY_BYTES_MAX, type RowUpdate } from './store.ts';

/** What is known of each row, by its number: one line of `#facts`. */
const BLOCK = 0;
const OFFSET = 1;
const KEY_BYTES = 2;
/** Bytes of the value, or REMOVED, or PASSED. */
const VALUE_BYTES = 3;
/** How long a value may get without moving. */
const CAPACITY = 4;
/** How many `settle` there had been when it was written; 0 if the store below has the row as it is here. */
const EPOCH = 5;
const FIELD_COUNT = 6;

const TOMBSTONE = -1;
/** The value lies in the store below. */
const WRITTEN_THROUGH = -2;
const NONE = -1;
const BLOCK_BYTES = 1 << 20;
const MAX_FREE_BLOCKS = 64;
/** Of each row; it comes in lines of 64. */
const PREFETCH_BYTES = 192;

/**
 * Memory that tables use in turns. What comes and goes outside of its heap makes V8 collect all of the heap time and
 * again, so it is kept for the next rows.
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
 * Rows in memory, found by their keys and known in the order of these, with a value or as removed. Keys and
 * values lie one after the other in large blocks, and all else is numbers: so that a hundred thousand rows are
 * no work for the garbage collector.
 */
export class Memtable {
  readonly #arena: Arena;
  readonly #drafts: DraftMerger | null;
  #blocks: Buffer[] = [];
  #block = 0;
  #end = 0;
  #bytes = 0;
  #count = 0;
  #metadata = new Int32Array(64 * FIELD_COUNT);
  /** From the place that its hash names on, the hash of a key, and the number of its row and one. */
  #slots = new Int32Array(256);
  readonly #index = new SortedIndex((row, key) => {
    const at = this.#field(row, OFFSET);
    return key.set(this.#blockOf(row), at, at + this.#field(row, KEY_BYTES));
  });
  /** One more than there were `settle`. */
  #epoch = 1;
  /** Of rows that are owed and were written since `settle`, what they were then; null if nobody will ask. */
  #sealedValues: Memtable | null = null;

  constructor(arena: Arena, drafts: DraftMerger | null = null) {
    this.#arena = arena;
    this.#drafts = drafts;
  }

  /** Rows, removed ones included. */
  get size(): number {
    return this.#count;
  }

  /** What keys and values take, those that were replaced by longer ones included. */
  get bytes(): number {
    return this.#bytes;
  }

  /** From here on the store below is owed all that was written as it is now. */
  seal(): void {
    this.#epoch += 1;
    if (this.#sealedValues?.size) this.#sealedValues.clear();
  }

  /** Whether what is owed is remembered when it is written over. Begins when nothing was written since `settle`. */
  preserveSealed(isEnabled: boolean): void {
    this.#sealedValues = isEnabled ? new Memtable(this.#arena) : null;
  }

  /** What the store below is owed: a value, null if the row is to be removed, or undefined for nothing. */
  valueToFlush(row: number): Buffer | null | undefined {
    const epoch = this.#field(row, EPOCH);
    if (epoch === 0) return undefined;
    if (epoch < this.#epoch) return this.isWrittenThrough(row) ? undefined : this.valueOf(row);
    const sealed = this.#sealedValues?.size ? this.#sealedValues.find(this.keyOf(row)) : NONE;
    return sealed === NONE ? undefined : this.#sealedValues?.valueOf(sealed);
  }

  /** The store below has got what `owedOf` says. */
  markFlushed(row: number): void {
    if (this.#field(row, EPOCH) < this.#epoch) this.#metadata[row * FIELD_COUNT + EPOCH] = 0;
  }

  /** All, in the order of their keys. */
  get sortedRows(): Int32Array {
    this.updateIndex();
    return this.#index.sortedRows;
  }

  /** `load` for keys with these hashes, of which there may be none. */
  prefetch(hashes: Int32Array): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    const rows = new Int32Array(hashes.length);
    // the first slot of each before anything depends on it, so that these come together too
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
   * Touches rows that are used next, wherever they lie: so the processor fetches many at a time from memory, and not
   * one after the other.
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
    // what went nowhere would not be read
    return sum;
  }

  /** The number of the row of this key, or -1. */
  find(key: Uint8Array): number {
    checkKeyLength(key.length);
    const row = this.#find(key, 0, key.length, hashKey(key, 0, key.length));
    return row === NONE || this.isWrittenThrough(row) ? NONE : row;
  }

  /** Whether it is as if the row were not here: its value lies below. */
  isWrittenThrough(row: number): boolean {
    return this.#field(row, VALUE_BYTES) === WRITTEN_THROUGH;
  }

  /** Leaves a row to the store below. */
  markWrittenThrough(key: Uint8Array): void {
    const row = this.#find(key, 0, key.length, hashKey(key, 0, key.length));
    if (row === NONE) return;
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = WRITTEN_THROUGH;
    const valueAt = this.#field(row, OFFSET) + key.length;
    const isLast = valueAt + this.#field(row, CAPACITY) === this.#end;
    if (!isLast || this.#field(row, BLOCK) !== this.#block) return;
    this.#bytes -= this.#end - valueAt;
    this.#end = valueAt;
    this.#metadata[row * FIELD_COUNT + CAPACITY] = 0;
  }

  /** A view, valid until something is written; null if the row was removed. */
  valueOf(row: number): Buffer | null {
    const bytes = this.#field(row, VALUE_BYTES);
    if (bytes < 0) return null;
    const at = this.#field(row, OFFSET) + this.#field(row, KEY_BYTES);
    return this.#blockOf(row).subarray(at, at + bytes);
  }

  /** A view. */
  keyOf(row: number): Buffer {
    const at = this.#field(row, OFFSET);
    return this.#blockOf(row).subarray(at, at + this.#field(row, KEY_BYTES));
  }

  /** How many bytes the key has. */
  keyBytes(row: number): number {
    return this.#field(row, KEY_BYTES);
  }

  /** How many the value has; less than 0 if there is none. */
  valueBytes(row: number): number {
    return this.#field(row, VALUE_BYTES);
  }

  /** Copies so many bytes of the key and the value, which lies behind it. */
  copy(row: number, target: Buffer, at: number, bytes: number): void {
    const start = this.#field(row, OFFSET);
    copyBytes(this.#blockOf(row), start, start + bytes, target, at);
  }

  /** Copies both; null removes the value, and remembers that. @returns the number of the row, as those below do. */
  write(key: Uint8Array, value: Uint8Array | null): number {
    const row = this.#reserve(key, value?.length ?? 0);
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = value?.length ?? TOMBSTONE;
    if (value !== null) this.#blockOf(row).set(value, this.#valueAt(row));
    return row;
  }

  /** Finds the places of new rows in the order: whoever asks for that waits for it. */
  updateIndex(): void {
    this.#index.extend(this.#count);
  }

  /** Writes a value that `revision` makes out of the one `before`, which is not here; left out, it makes a draft. */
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

  /** Revises a value where it lies. @returns -1, with nothing done, if it has to be brought. */
  updateInPlace({ bytes, start, end }: ByteSlice, length: number, update: RowUpdate): number {
    const row = this.#find(bytes, start, end, hashKey(bytes, start, end));
    if (row === NONE || this.#field(row, VALUE_BYTES) < 0) return NONE;
    if (length > this.#field(row, CAPACITY)) return NONE;
    const block = this.#blockOf(row);
    const at = this.#valueAt(row);
    // in a draft there is no lease to keep, nor does it know what the store below gets meanwhile
    const canKeepDraft = update.mayDraft && this.#sealedValues === null;
    if (!canKeepDraft && this.#drafts?.isDraft(block, at)) return NONE;
    this.#markDirty(row);
    this.#metadata[row * FIELD_COUNT + VALUE_BYTES] = length;
    update.revise(block, at, block, at);
    return row;
  }

  /** Numbers of the rows from `from` to before `to`, rising or falling; null is no bound. */
  *between(from: Uint8Array | null, to: Uint8Array | null, descending: boolean): Iterable<number> {
    this.updateIndex();
    for (const row of this.#index.between(from, to, descending))
      if (!this.isWrittenThrough(row)) yield row;
  }

  /** Forgets them all. */
  clear(): void {
    this.#arena.release(this.#blocks);
    this.#blocks = [];
    [this.#block, this.#end, this.#bytes, this.#count] = [0, 0, 0, 0];
    this.#slots.fill(0);
    this.#index.clear();
  }

  #field(row: number, field: number): number {
    return this.#metadata[row * FIELD_COUNT + field] as number;
  }

  /** A row of this key with room for a value of that length. */
  #reserve(key: Uint8Array, length: number): number {
    checkKeyLength(key.length);
    const hash = hashKey(key, 0, key.length);
    const row = this.#find(key, 0, key.length, hash);
    if (row === NONE) return this.#add(key, length, hash);
    this.#markDirty(row);
    if (length > this.#field(row, CAPACITY)) this.#allocate(row, key, length);
    return row;
  }

  /** It is about to be written. */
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

  /** The row of the key that lies in `bytes` from `start` to `end`. */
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

  /** Finds a place for a key and a value of that length, and puts the key there. */
  #allocate(row: number, key: Uint8Array, length: number): void {
    const bytes = key.length + length;
    if (this.#end + bytes > (this.#blocks[this.#block]?.length ?? 0)) {
      this.#block = this.#blocks.push(this.#arena.allocate(bytes)) - 1;
      this.#end = 0;
    }
    const start = row * FIELD_COUNT;
    this.#metadata[start + BLOCK] = this.#block;
    this.#metadata[start + OFFSET] = this.#end;
    this.#metadata[start + KEY_BYTES] = key.length;
    this.#metadata[start + CAPACITY] = length;
    (this.#blocks[this.#block] as Buffer).set(key, this.#end);
    this.#end += bytes;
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
