import type { Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';

/** The first byte of these rows. No log time starts with it, so they follow those of `ExpiryIndex`. */
export const KEY_DEADLINES_START: Buffer = Buffer.from([0xff]);
const KEY_AT = 1 + U48_BYTES;
const NO_KEY = Buffer.alloc(0);
/** A placeholder row value. Only the row key carries information. */
const PRESENT = Buffer.from([1]);

/**
 * The keys that have their own TTL, in order of expiry. Each has exactly one row:
 *
 *     u8 0xff   u48 log time in ms   key
 *
 * The rows share the table of `ExpiryIndex`, so a database without TTLs is the same as before
 * cluster version 4. They form a separate queue, so that a mass expiry of keys does not delay that
 * of a lease, on which a lock may be waiting.
 */
export class KeyDeadlines {
  readonly #table: Table;
  #count: number;
  /** No deadline is earlier. Scans start here, to skip the tombstones of expired keys. */
  #lowerBound = 0;
  /** Whether `#lowerBound` is known to be a deadline. */
  #isBoundExact = false;

  /** @param count The value of `count` when the table was last written. */
  constructor(table: Table, count: number) {
    this.#table = table;
    this.#count = count;
  }

  /** The number of keys with a TTL. The caller persists it in the transaction that changes it. */
  get count(): number {
    return this.#count;
  }

  /** The earliest deadline, or null if there is none. */
  get next(): number | null {
    if (this.#count === 0) return null;
    if (!this.#isBoundExact) {
      const [first] = this.#table.keys(encodeRow(this.#lowerBound, NO_KEY), null);
      if (!first) return null;
      this.#lowerBound = readU48BE(first, 1);
      this.#isBoundExact = true;
    }
    return this.#lowerBound;
  }

  add(at: number, key: Uint8Array): void {
    this.#table.put(encodeRow(at, key), PRESENT);
    this.#count += 1;
    this.#lowerBound = Math.min(this.#lowerBound, at);
  }

  remove(at: number, key: Uint8Array): void {
    this.#table.remove(encodeRow(at, key));
    this.#count -= 1;
    if (at === this.#lowerBound) this.#isBoundExact = false;
  }

  /** Returns up to `max` keys whose deadline is at or before `now`, earliest first. */
  due(now: number, max: number): readonly Buffer[] {
    const due: Buffer[] = [];
    const next = this.next;
    if (next === null || next > now) return due;
    for (const row of this.#table.keys(encodeRow(next, NO_KEY), encodeRow(now + 1, NO_KEY))) {
      if (due.push(row.subarray(KEY_AT)) === max) break;
    }
    return due;
  }
}

function encodeRow(at: number, key: Uint8Array): Buffer {
  const row = Buffer.allocUnsafe(KEY_AT + key.length);
  row.set(KEY_DEADLINES_START, 0);
  writeU48BE(row, at, 1);
  row.set(key, KEY_AT);
  return row;
}
