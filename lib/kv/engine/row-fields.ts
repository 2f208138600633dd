/** The fields that `Memtable` stores for each row. */
export const BLOCK = 0;
export const OFFSET = 1;
export const KEY_BYTES = 2;
/** The value length, or a negative number for a tombstone. */
export const VALUE_BYTES = 3;
/** The longest value that fits without moving the row. */
export const CAPACITY = 4;
/** The epoch of the row's oldest write that has not been flushed, or 0 if there is none. */
export const EPOCH = 5;
/** The fields of `HashIndex`: the hash of the key, and the next row in the same bucket. */
export const HASH = 6;
export const NEXT = 7;
const FIELD_COUNT = 8;

const PAGE_SHIFT = 10;
const PAGE_ROWS = 1 << PAGE_SHIFT;

/**
 * The int32 fields of all rows of a memtable. Those of one row are adjacent, so that a lookup needs
 * only one cache line of them. They are stored in pages, because copying one large array in order
 * to grow it would block the event loop.
 */
export class RowFields {
  readonly #pages: Int32Array[] = [];

  /** Allocates the fields of all rows up to `row`. Their initial values are undefined. */
  extendTo(row: number): void {
    while (this.#pages.length <= row >>> PAGE_SHIFT) {
      this.#pages.push(new Int32Array(PAGE_ROWS * FIELD_COUNT));
    }
  }

  get(row: number, field: number): number {
    const page = this.#pages[row >>> PAGE_SHIFT] as Int32Array;
    return page[(row & (PAGE_ROWS - 1)) * FIELD_COUNT + field] as number;
  }

  set(row: number, field: number, value: number): void {
    const page = this.#pages[row >>> PAGE_SHIFT] as Int32Array;
    page[(row & (PAGE_ROWS - 1)) * FIELD_COUNT + field] = value;
  }
}
