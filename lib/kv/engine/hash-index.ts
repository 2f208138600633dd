import { HASH, NEXT, type RowFields } from './row-fields.ts';

/** The row number that stands for no row. */
export const NO_ROW = -1;

const FIRST_BUCKETS = 128;
const BUCKETS_PER_ROW = 2;

/**
 * Finds rows by the hash of their key. It uses linear hashing, which grows the table by splitting
 * one bucket at a time. Rehashing a million rows at once would block the event loop.
 */
export class HashIndex {
  readonly #fields: RowFields;
  /** The first row of each bucket. */
  #buckets = new Int32Array(2 * FIRST_BUCKETS).fill(NO_ROW);
  /** A power of two. The buckets from here on were split off the first `#splitCount` ones. */
  #baseCount = FIRST_BUCKETS;
  #splitCount = 0;
  size = 0;

  constructor(fields: RowFields) {
    this.#fields = fields;
  }

  /** Returns the first row with this hash, or NO_ROW. */
  first(hash: number): number {
    return this.#skipOthers(this.#buckets[this.#bucketOf(hash)] as number, hash);
  }

  /** Returns the row with this hash that follows `row`, or NO_ROW. */
  next(row: number, hash: number): number {
    return this.#skipOthers(this.#fields.get(row, NEXT), hash);
  }

  /** Returns the first row for each hash. Separate loops let the CPU overlap the cache misses. */
  firstOfEach(hashes: Int32Array): Int32Array {
    const rows = new Int32Array(hashes.length);
    if (this.size === 0) return rows.fill(NO_ROW);
    for (let i = 0; i < rows.length; i += 1) {
      rows[i] = this.#buckets[this.#bucketOf(hashes[i] as number)] as number;
    }
    const found = new Int32Array(rows.length);
    for (let i = 0; i < rows.length; i += 1) {
      found[i] = this.#fields.get(Math.max(0, rows[i] as number), HASH);
    }
    for (let i = 0; i < rows.length; i += 1) {
      if (found[i] !== hashes[i])
        rows[i] = this.#skipOthers(rows[i] as number, hashes[i] as number);
    }
    return rows;
  }

  insert(row: number, hash: number): void {
    this.#fields.set(row, HASH, hash);
    this.#link(row);
    this.size += 1;
    while (this.#baseCount + this.#splitCount < BUCKETS_PER_ROW * this.size) this.#splitBucket();
  }

  remove(row: number): void {
    const fields = this.#fields;
    const bucket = this.#bucketOf(fields.get(row, HASH));
    let previous = this.#buckets[bucket] as number;
    this.size -= 1;
    if (previous === row) {
      this.#buckets[bucket] = fields.get(row, NEXT);
      return;
    }
    while (fields.get(previous, NEXT) !== row) previous = fields.get(previous, NEXT);
    fields.set(previous, NEXT, fields.get(row, NEXT));
  }

  clear(): void {
    this.#buckets.fill(NO_ROW, 0, FIRST_BUCKETS);
    this.#baseCount = FIRST_BUCKETS;
    this.#splitCount = this.size = 0;
  }

  #bucketOf(hash: number): number {
    const bucket = hash & (this.#baseCount - 1);
    return bucket < this.#splitCount ? hash & (2 * this.#baseCount - 1) : bucket;
  }

  #skipOthers(first: number, hash: number): number {
    let row = first;
    while (row !== NO_ROW && this.#fields.get(row, HASH) !== hash)
      row = this.#fields.get(row, NEXT);
    return row;
  }

  #link(row: number): void {
    const bucket = this.#bucketOf(this.#fields.get(row, HASH));
    this.#fields.set(row, NEXT, this.#buckets[bucket] as number);
    this.#buckets[bucket] = row;
  }

  #splitBucket(): void {
    const bucket = this.#splitCount;
    const added = this.#baseCount + bucket;
    if (added === this.#buckets.length) {
      const grown = new Int32Array(2 * added);
      grown.set(this.#buckets);
      this.#buckets = grown;
    }
    let row = this.#buckets[bucket] as number;
    this.#buckets[bucket] = this.#buckets[added] = NO_ROW;
    this.#splitCount += 1;
    if (this.#splitCount === this.#baseCount) {
      this.#baseCount *= 2;
      this.#splitCount = 0;
    }
    while (row !== NO_ROW) {
      const next = this.#fields.get(row, NEXT);
      this.#link(row);
      row = next;
    }
  }
}
