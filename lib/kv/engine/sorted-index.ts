import { ByteSlice, compareSlices } from './byte-slice.ts';

/**
 * Row numbers in key order. Each row has an abbreviated key: the six bytes after the first
 * `skipped` bytes of its key, as one number. `skipped` is NOT_ABBREVIATED until the
 * abbreviation is computed.
 */
type SortedRun = {
  readonly rows: Int32Array;
  readonly abbreviations: Float64Array;
  readonly skipped: Uint16Array;
};

/**
 * The most rows sorted at once. `#sort` packs a row's position into the low 20 bits of a number.
 */
const MAX_SORT_ROWS = 2 ** 20;
/** Groups up to this size are sorted by comparing their full keys. */
const SMALL_GROUP_ROWS = 8;
/** The number of rows of the longer run that are merged at a time. */
const MERGE_CHUNK_ROWS = 512;
const NOT_ABBREVIATED = 2 ** 16 - 1;

/**
 * Keeps row numbers in key order. New rows are sorted into a run, and runs of similar length are
 * merged, so each row moves only a few times and only a few runs exist.
 *
 * Keys are scattered in memory, so reading two of them per comparison would dominate the cost.
 * Neighboring keys share a prefix, and the few bytes after it decide most comparisons. The index
 * therefore caches those bytes as a number (an abbreviated key).
 */
export class SortedIndex {
  readonly #keyAt: (row: number, key: ByteSlice) => ByteSlice;
  /** Each run is at least twice as long as the next. */
  #runs: SortedRun[] = [];
  #count = 0;
  readonly #keyA = new ByteSlice();
  readonly #keyB = new ByteSlice();

  /** @param keyAt Points `key` at the key of a row, and returns it. */
  constructor(keyAt: (row: number, key: ByteSlice) => ByteSlice) {
    this.#keyAt = keyAt;
  }

  /** Indexes the new rows with numbers below `count`. Large batches cost less per row. */
  extend(count: number): void {
    while (this.#count < count) {
      const end = Math.min(count, this.#count + MAX_SORT_ROWS);
      let run = emptyRun(end - this.#count);
      for (let i = 0; i < run.rows.length; i += 1) run.rows[i] = this.#count + i;
      this.#sort(run.rows);
      while (this.#runs.length > 0 && this.#lastRun.rows.length < 2 * run.rows.length) {
        run = this.#merge(this.#runs.pop() as SortedRun, run);
      }
      this.#runs.push(run);
      this.#count = end;
    }
  }

  get sortedRows(): Int32Array {
    while (this.#runs.length > 1) {
      const last = this.#runs.pop() as SortedRun;
      this.#runs.push(this.#merge(this.#runs.pop() as SortedRun, last));
    }
    return this.#runs[0]?.rows ?? new Int32Array(0);
  }

  /** Yields the row numbers from `from` (inclusive) to `to` (exclusive). Null means unbounded. */
  *between(from: Uint8Array | null, to: Uint8Array | null, descending: boolean): Iterable<number> {
    const step = descending ? -1 : 1;
    const cursors = this.#runs.map(({ rows }) => {
      const start = from ? this.#lowerBound(from, rows) : 0;
      const end = to ? this.#lowerBound(to, rows) : rows.length;
      return { rows, at: descending ? end - 1 : start, remaining: end - start };
    });
    for (;;) {
      let next: (typeof cursors)[number] | null = null;
      let row = 0;
      for (const cursor of cursors) {
        if (cursor.remaining <= 0) continue;
        const candidate = cursor.rows[cursor.at] as number;
        if (next && step * this.#compare(candidate, row) > 0) continue;
        next = cursor;
        row = candidate;
      }
      if (!next) return;
      yield row;
      next.at += step;
      next.remaining -= 1;
    }
  }

  clear(): void {
    this.#runs = [];
    this.#count = 0;
  }

  get #lastRun(): SortedRun {
    return this.#runs.at(-1) as SortedRun;
  }

  /**
   * Sorts by four key bytes first, because a numeric sort needs no comparison callback. Then sorts
   * each group of rows for which those bytes are equal.
   */
  #sort(rows: Int32Array): void {
    const shared = this.#commonPrefix(rows);
    const sortKeys = new Float64Array(rows.length);
    for (let i = 0; i < sortKeys.length; i += 1) {
      sortKeys[i] =
        Math.floor(this.#abbreviate(rows[i] as number, shared) / 2 ** 16) * MAX_SORT_ROWS + i;
    }
    sortKeys.sort();
    const unsorted = rows.slice();
    for (let i = 0; i < rows.length; i += 1) {
      rows[i] = unsorted[(sortKeys[i] as number) % MAX_SORT_ROWS] as number;
    }
    const prefixAt = (i: number): number => Math.floor((sortKeys[i] as number) / MAX_SORT_ROWS);
    for (let i = 0, next = 1; i < rows.length; i = next, next += 1) {
      while (next < rows.length && prefixAt(next) === prefixAt(i)) next += 1;
      const group = rows.subarray(i, next);
      // Recurse only into a smaller group: keys that differ only in trailing zero bytes never split.
      if (group.length > SMALL_GROUP_ROWS && group.length < rows.length) this.#sort(group);
      else if (group.length > 1) group.sort((a, b) => this.#compare(a, b));
    }
  }

  #merge(a: SortedRun, b: SortedRun): SortedRun {
    const [length, lengthB] = [a.rows.length, b.rows.length];
    const merged = emptyRun(length + lengthB);
    const chunkB = Math.ceil((MERGE_CHUNK_ROWS * lengthB) / length);
    let [at, i, j] = [0, 0, 0];
    while (i < length && j < lengthB) {
      const end = Math.min(i + MERGE_CHUNK_ROWS, length);
      const endB = Math.min(j + chunkB, lengthB);
      const skipped = this.#align(a, i, end, b, j, endB);
      const first = at;
      for (; i < end && j < endB; at += 1) {
        const difference = (a.abbreviations[i] as number) - (b.abbreviations[j] as number);
        const isFromA = (difference || this.#compare(a.rows[i] as number, b.rows[j] as number)) < 0;
        const { rows, abbreviations } = isFromA ? a : b;
        const from = isFromA ? i++ : j++;
        merged.rows[at] = rows[from] as number;
        merged.abbreviations[at] = abbreviations[from] as number;
      }
      merged.skipped.fill(skipped, first, at);
    }
    copyRun(a, i, merged, at);
    copyRun(b, j, merged, at + length - i);
    return merged;
  }

  /**
   * Abbreviates the keys in these parts of two runs at a common offset, and returns that offset.
   */
  #align(a: SortedRun, i: number, end: number, b: SortedRun, j: number, endB: number): number {
    const ends = [a.rows[i], a.rows[end - 1], b.rows[j], b.rows[endB - 1]];
    const shared = this.#commonPrefix(Int32Array.from(ends as number[]));
    const before = a.skipped[i] as number;
    // Keep the existing abbreviations while at least four of their six bytes can differ.
    const skipped = before <= shared && shared <= before + 2 ? before : shared;
    this.#abbreviateRange(a, i, end, skipped);
    this.#abbreviateRange(b, j, endB, skipped);
    return skipped;
  }

  #abbreviateRange(
    { rows, abbreviations, skipped }: SortedRun,
    from: number,
    to: number,
    wanted: number,
  ): void {
    for (let i = from; i < to; i += 1) {
      if (skipped[i] === wanted) continue;
      skipped[i] = wanted;
      abbreviations[i] = this.#abbreviate(rows[i] as number, wanted);
    }
  }

  /** Returns the length of the prefix that the keys of all `rows` share. */
  #commonPrefix(rows: Int32Array): number {
    const first = this.#keyAt(rows[0] as number, this.#keyA);
    let common = first.length;
    for (let i = 1; i < rows.length; i += 1) {
      common = commonPrefixLength(first, this.#keyAt(rows[i] as number, this.#keyB), common);
    }
    return common;
  }

  /** Returns the six key bytes after the first `skipped` as a number, padded with zeros. */
  #abbreviate(row: number, skipped: number): number {
    const { bytes, start, end } = this.#keyAt(row, this.#keyA);
    const from = start + skipped;
    let abbreviation = 0;
    for (let i = from; i < from + 6; i += 1)
      abbreviation = abbreviation * 256 + (i < end ? (bytes[i] as number) : 0);
    return abbreviation;
  }

  /** Returns the position of the first row in a run whose key is not less than `key`. */
  #lowerBound(key: Uint8Array, rows: Int32Array): number {
    const wanted = new ByteSlice(key);
    let [low, high] = [0, rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#keyAt(rows[middle] as number, this.#keyB);
      if (compareSlices(wanted, found) > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #compare(a: number, b: number): number {
    return compareSlices(this.#keyAt(a, this.#keyA), this.#keyAt(b, this.#keyB));
  }
}

/** Returns the length of the common prefix, up to `max`. */
function commonPrefixLength(a: ByteSlice, b: ByteSlice, max: number): number {
  let i = 0;
  const length = Math.min(max, b.length);
  while (i < length && a.bytes[a.start + i] === b.bytes[b.start + i]) i += 1;
  return i;
}

function emptyRun(length: number): SortedRun {
  return {
    rows: new Int32Array(length),
    abbreviations: new Float64Array(length),
    skipped: new Uint16Array(length).fill(NOT_ABBREVIATED),
  };
}

function copyRun(run: SortedRun, from: number, target: SortedRun, at: number): void {
  target.rows.set(run.rows.subarray(from), at);
  target.abbreviations.set(run.abbreviations.subarray(from), at);
  target.skipped.set(run.skipped.subarray(from), at);
}
