import { assert } from '../../util/assert.ts';
import { copyBytes, hashOf, type Span } from './byte-slice.ts';
import { KeyOrder } from './sorted-index.ts';
import { type Drafts, KEY_BYTES_MAX, type Revision } from './store.ts';

/** What is known of each row, by its number: one line of `#facts`. */
const BLOCK = 0;
const AT = 1;
const KEY_BYTES = 2;
/** Bytes of the value, or REMOVED, or PASSED. */
const VALUE_BYTES = 3;
/** How long a value may get without moving. */
const ROOM = 4;
/** How many `settle` there had been when it was written; 0 if the store below has the row as it is here. */
const TIME = 5;
const FACTS = 6;

const REMOVED = -1;
/** The value lies in the store below. */
const PASSED = -2;
const NONE = -1;
const BLOCK_BYTES = 1 << 20;
const KEPT_BLOCKS_MAX = 64;
/** Of each row; it comes in lines of 64. */
const LOADED_BYTES = 192;

/**
 * Memory that tables use in turns. What comes and goes outside of its heap makes V8 collect all of the heap time and
 * again, so it is kept for the next rows.
 */
export class Blocks {
  readonly #free: Buffer[] = [];

  take(bytes: number): Buffer {
    if (bytes > BLOCK_BYTES) return Buffer.allocUnsafeSlow(bytes);
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
  }

  give(blocks: readonly Buffer[]): void {
    const usual = blocks.filter(({ length }) => length === BLOCK_BYTES);
    this.#free.push(...usual.slice(0, KEPT_BLOCKS_MAX - this.#free.length));
  }
}

/**
 * Rows in memory, found by their keys and known in the order of these, with a value or as removed. Keys and
 * values lie one after the other in large blocks, and all else is numbers: so that a hundred thousand rows are
 * no work for the garbage collector.
 */
export class Rows {
  readonly #memory: Blocks;
  readonly #drafts: Drafts | null;
  #blocks: Buffer[] = [];
  #block = 0;
  #end = 0;
  #bytes = 0;
  #count = 0;
  #facts = new Int32Array(64 * FACTS);
  /** From the place that its hash names on, the hash of a key, and the number of its row and one. */
  #slots = new Int32Array(256);
  readonly #order = new KeyOrder((row, key) => {
    const at = this.#fact(row, AT);
    return key.set(this.#blockOf(row), at, at + this.#fact(row, KEY_BYTES));
  });
  /** One more than there were `settle`. */
  #time = 1;
  /** Of rows that are owed and were written since `settle`, what they were then; null if nobody will ask. */
  #before: Rows | null = null;

  constructor(memory: Blocks, drafts: Drafts | null = null) {
    this.#memory = memory;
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
  settle(): void {
    this.#time += 1;
    if (this.#before?.size) this.#before.clear();
  }

  /** Whether what is owed is remembered when it is written over. Begins when nothing was written since `settle`. */
  remember(isWanted: boolean): void {
    this.#before = isWanted ? new Rows(this.#memory) : null;
  }

  /** What the store below is owed: a value, null if the row is to be removed, or undefined for nothing. */
  owedOf(row: number): Buffer | null | undefined {
    const time = this.#fact(row, TIME);
    if (time === 0) return undefined;
    if (time < this.#time) return this.isPassed(row) ? undefined : this.valueOf(row);
    const before = this.#before?.size ? this.#before.find(this.keyOf(row)) : NONE;
    return before === NONE ? undefined : this.#before?.valueOf(before);
  }

  /** The store below has got what `owedOf` says. */
  paid(row: number): void {
    if (this.#fact(row, TIME) < this.#time) this.#facts[row * FACTS + TIME] = 0;
  }

  /** All, in the order of their keys. */
  get inOrder(): Int32Array {
    this.arrange();
    return this.#order.all;
  }

  /** `load` for keys with these hashes, of which there may be none. */
  expect(hashes: Int32Array): void {
    const slots = this.#slots;
    const last = slots.length - 1;
    const rows = new Int32Array(hashes.length);
    // the first slot of each before anything depends on it, so that these come together too
    for (let i = 0; i < rows.length; i += 1) {
      rows[i] = (slots[((2 * (hashes[i] as number)) & last) + 1] as number) - 1;
    }
    for (let i = 0; i < rows.length; i += 1) {
      if (rows[i] === NONE) continue;
      const hash = hashes[i] as number;
      let slot = (2 * hash) & last;
      while (slots[slot] !== hash && slots[slot + 1] !== 0) slot = (slot + 2) & last;
      rows[i] = (slots[slot + 1] as number) - 1;
    }
    this.load(rows);
  }

  /**
   * Touches rows that are used next, wherever they lie: so the processor fetches many at a time from memory, and not
   * one after the other.
   */
  load(rows: Int32Array): number {
    let sum = 0;
    for (const row of rows) if (row !== NONE) sum ^= this.#fact(row, AT);
    for (const row of rows) {
      if (row === NONE) continue;
      const block = this.#blockOf(row);
      const at = this.#fact(row, AT);
      for (let i = at; i < at + LOADED_BYTES && i < block.length; i += 64)
        sum ^= block[i] as number;
    }
    // what went nowhere would not be read
    return sum;
  }

  /** The number of the row of this key, or -1. */
  find(key: Uint8Array): number {
    checkLength(key.length);
    const row = this.#find(key, 0, key.length, hashOf(key, 0, key.length));
    return row === NONE || this.isPassed(row) ? NONE : row;
  }

  /** Whether it is as if the row were not here: its value lies below. */
  isPassed(row: number): boolean {
    return this.#fact(row, VALUE_BYTES) === PASSED;
  }

  /** Leaves a row to the store below. */
  pass(key: Uint8Array): void {
    const row = this.#find(key, 0, key.length, hashOf(key, 0, key.length));
    if (row === NONE) return;
    this.#facts[row * FACTS + VALUE_BYTES] = PASSED;
    const valueAt = this.#fact(row, AT) + key.length;
    const isLast = valueAt + this.#fact(row, ROOM) === this.#end;
    if (!isLast || this.#fact(row, BLOCK) !== this.#block) return;
    this.#bytes -= this.#end - valueAt;
    this.#end = valueAt;
    this.#facts[row * FACTS + ROOM] = 0;
  }

  /** A view, valid until something is written; null if the row was removed. */
  valueOf(row: number): Buffer | null {
    const bytes = this.#fact(row, VALUE_BYTES);
    if (bytes < 0) return null;
    const at = this.#fact(row, AT) + this.#fact(row, KEY_BYTES);
    return this.#blockOf(row).subarray(at, at + bytes);
  }

  /** A view. */
  keyOf(row: number): Buffer {
    const at = this.#fact(row, AT);
    return this.#blockOf(row).subarray(at, at + this.#fact(row, KEY_BYTES));
  }

  /** How many bytes the key has. */
  keyBytes(row: number): number {
    return this.#fact(row, KEY_BYTES);
  }

  /** How many the value has; less than 0 if there is none. */
  valueBytes(row: number): number {
    return this.#fact(row, VALUE_BYTES);
  }

  /** Copies so many bytes of the key and the value, which lies behind it. */
  copy(row: number, into: Buffer, at: number, bytes: number): void {
    const start = this.#fact(row, AT);
    copyBytes(this.#blockOf(row), start, start + bytes, into, at);
  }

  /** Copies both; null removes the value, and remembers that. @returns the number of the row, as those below do. */
  write(key: Uint8Array, value: Uint8Array | null): number {
    const row = this.#make(key, value?.length ?? 0);
    this.#facts[row * FACTS + VALUE_BYTES] = value?.length ?? REMOVED;
    if (value !== null) this.#blockOf(row).set(value, this.#valueAt(row));
    return row;
  }

  /** Finds the places of new rows in the order: whoever asks for that waits for it. */
  arrange(): void {
    this.#order.extend(this.#count);
  }

  /** Writes a value that `revision` makes out of the one `before`, which is not here; left out, it makes a draft. */
  bring(key: Uint8Array, length: number, revision: Revision, before?: Buffer | null): number {
    const row = this.#make(key, length);
    this.#facts[row * FACTS + VALUE_BYTES] = length;
    revision.revise(before, 0, this.#blockOf(row), this.#valueAt(row));
    return row;
  }

  /** Revises a value where it lies. @returns -1, with nothing done, if it has to be brought. */
  revise({ bytes, start, end }: Span, length: number, revision: Revision): number {
    const row = this.#find(bytes, start, end, hashOf(bytes, start, end));
    if (row === NONE || this.#fact(row, VALUE_BYTES) < 0) return NONE;
    if (length > this.#fact(row, ROOM)) return NONE;
    const block = this.#blockOf(row);
    const at = this.#valueAt(row);
    // in a draft there is no lease to keep, nor does it know what the store below gets meanwhile
    const mayStay = revision.mayDraft && this.#before === null;
    if (!mayStay && this.#drafts?.isDraft(block, at)) return NONE;
    this.#touch(row);
    this.#facts[row * FACTS + VALUE_BYTES] = length;
    revision.revise(block, at, block, at);
    return row;
  }

  /** Numbers of the rows from `from` to before `to`, rising or falling; null is no bound. */
  *between(from: Uint8Array | null, to: Uint8Array | null, falling: boolean): Iterable<number> {
    this.arrange();
    for (const row of this.#order.between(from, to, falling)) if (!this.isPassed(row)) yield row;
  }

  /** Forgets them all. */
  clear(): void {
    this.#memory.give(this.#blocks);
    this.#blocks = [];
    [this.#block, this.#end, this.#bytes, this.#count] = [0, 0, 0, 0];
    this.#slots.fill(0);
    this.#order.clear();
  }

  #fact(row: number, which: number): number {
    return this.#facts[row * FACTS + which] as number;
  }

  /** A row of this key with room for a value of that length. */
  #make(key: Uint8Array, length: number): number {
    checkLength(key.length);
    const hash = hashOf(key, 0, key.length);
    const row = this.#find(key, 0, key.length, hash);
    if (row === NONE) return this.#add(key, length, hash);
    this.#touch(row);
    if (length > this.#fact(row, ROOM)) this.#store(row, key, length);
    return row;
  }

  /** It is about to be written. */
  #touch(row: number): void {
    const time = this.#fact(row, TIME);
    if (time > 0 && time < this.#time && this.#before && !this.isPassed(row)) {
      this.#before.write(this.keyOf(row), this.valueOf(row));
    }
    this.#facts[row * FACTS + TIME] = this.#time;
  }

  #valueAt(row: number): number {
    return this.#fact(row, AT) + this.#fact(row, KEY_BYTES);
  }

  #blockOf(row: number): Buffer {
    return this.#blocks[this.#fact(row, BLOCK)] as Buffer;
  }

  /** The row of the key that lies in `bytes` from `start` to `end`. */
  #find(bytes: Uint8Array, start: number, end: number, hash: number): number {
    const slots = this.#slots;
    const last = slots.length - 1;
    for (let slot = (2 * hash) & last; ; slot = (slot + 2) & last) {
      const row = (slots[slot + 1] as number) - 1;
      if (row === NONE) return NONE;
      if (slots[slot] === hash && this.#isKey(row, bytes, start, end)) return row;
    }
  }

  #add(key: Uint8Array, length: number, hash: number): number {
    const row = this.#count;
    if ((row + 1) * FACTS > this.#facts.length) {
      const twice = new Int32Array(this.#facts.length * 2);
      twice.set(this.#facts);
      this.#facts = twice;
    }
    if ((row + 1) * 4 > this.#slots.length) this.#rehash();
    this.#count += 1;
    this.#facts[row * FACTS + TIME] = this.#time;
    this.#store(row, key, length);
    this.#enter(row, hash);
    return row;
  }

  #enter(row: number, hash: number): void {
    const last = this.#slots.length - 1;
    let slot = (2 * hash) & last;
    while (this.#slots[slot + 1] !== 0) slot = (slot + 2) & last;
    this.#slots[slot] = hash;
    this.#slots[slot + 1] = row + 1;
  }

  #rehash(): void {
    const before = this.#slots;
    this.#slots = new Int32Array(before.length * 2);
    for (let slot = 0; slot < before.length; slot += 2) {
      const row = (before[slot + 1] as number) - 1;
      if (row !== NONE) this.#enter(row, before[slot] as number);
    }
  }

  /** Finds a place for a key and a value of that length, and puts the key there. */
  #store(row: number, key: Uint8Array, length: number): void {
    const bytes = key.length + length;
    if (this.#end + bytes > (this.#blocks[this.#block]?.length ?? 0)) {
      this.#block = this.#blocks.push(this.#memory.take(bytes)) - 1;
      this.#end = 0;
    }
    const start = row * FACTS;
    this.#facts[start + BLOCK] = this.#block;
    this.#facts[start + AT] = this.#end;
    this.#facts[start + KEY_BYTES] = key.length;
    this.#facts[start + ROOM] = length;
    (this.#blocks[this.#block] as Buffer).set(key, this.#end);
    this.#end += bytes;
    this.#bytes += bytes;
  }

  #isKey(row: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#fact(row, KEY_BYTES) !== end - start) return false;
    const block = this.#blockOf(row);
    let at = this.#fact(row, AT);
    for (let i = start; i < end; i += 1, at += 1) if (bytes[i] !== block[at]) return false;
    return true;
  }
}

function checkLength(bytes: number): void {
  if (bytes < 1 || bytes > KEY_BYTES_MAX) assert(false, `a key has 1 to ${KEY_BYTES_MAX} bytes`);
}
