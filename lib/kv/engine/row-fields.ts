const PAGE_SHIFT = 10;
const PAGE_ROWS = 1 << PAGE_SHIFT;

/**
 * A fixed number of int32 fields for each row. They are stored in pages, because copying one large
 * array in order to grow it would block the event loop.
 */
export class RowFields {
  readonly #fieldCount: number;
  readonly #pages: Int32Array[] = [];

  constructor(fieldCount: number) {
    this.#fieldCount = fieldCount;
  }

  /** Allocates the fields of all rows up to `row`. Their initial values are undefined. */
  extendTo(row: number): void {
    while (this.#pages.length <= row >>> PAGE_SHIFT) {
      this.#pages.push(new Int32Array(PAGE_ROWS * this.#fieldCount));
    }
  }

  get(row: number, field: number): number {
    const page = this.#pages[row >>> PAGE_SHIFT] as Int32Array;
    return page[(row & (PAGE_ROWS - 1)) * this.#fieldCount + field] as number;
  }

  set(row: number, field: number, value: number): void {
    const page = this.#pages[row >>> PAGE_SHIFT] as Int32Array;
    page[(row & (PAGE_ROWS - 1)) * this.#fieldCount + field] = value;
  }
}
