import { ByteSlice, compareSlices } from './byte-slice.ts';

/**
 * Rows in the order of their keys. Of each, six bytes of its key are known as one number: those behind the first
 * `skipped`, or none yet.
 */
type SortedRun = {
  readonly rows: Int32Array;
  readonly abbreviations: Float64Array;
  readonly skipped: Uint16Array;
};

/** So many new rows are sorted at a time: their numbers have to fit into what `#sort` sorts. */
const MAX_SORT_ROWS = 2 ** 20;
/** So few are compared two by two. */
const SMALL_GROUP = 8;
/** So many rows of the longer run are merged at a time. */
const MERGE_CHUNK = 512;
const NONE = 2 ** 16 - 1;

/**
 * Rows, known by their numbers, in the order of their keys. New ones are sorted among themselves, and such runs are
 * merged once they are as long as those before them: so few places move for each row, and few runs are left.
 *
 * To look at two keys for each comparison would take most of the time, since they lie anywhere in memory. Keys that
 * are close to each other begin alike, so a few bytes behind that are kept as a number, and mostly decide.
 */
export class SortedIndex {
  readonly #keyAt: (row: number, key: ByteSlice) => ByteSlice;
  /** Each more than twice as long as the next. */
  #runs: SortedRun[] = [];
  #count = 0;
  readonly #keyA = new ByteSlice();
  readonly #keyB = new ByteSlice();

  /** @param keyAt fills `key` with the key of a row, and returns it. */
  constructor(keyAt: (row: number, key: ByteSlice) => ByteSlice) {
    this.#keyAt = keyAt;
  }

  /** Finds the places of the rows up to `count`, those before are there. Many together cost less. */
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

  /** Those from `from` to before `to`, rising or falling; null is no bound. */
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

  /** By four bytes first, since numbers are sorted without a call for each; then those that have these in common too. */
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
      // keys that differ by zeros at their end only are all alike
      if (group.length > SMALL_GROUP && group.length < rows.length) this.#sort(group);
      else if (group.length > 1) group.sort((a, b) => this.#compare(a, b));
    }
  }

  #merge(a: SortedRun, b: SortedRun): SortedRun {
    const [length, lengthB] = [a.rows.length, b.rows.length];
    const merged = emptyRun(length + lengthB);
    const chunkB = Math.ceil((MERGE_CHUNK * lengthB) / length);
    let [at, i, j] = [0, 0, 0];
    while (i < length && j < lengthB) {
      const end = Math.min(i + MERGE_CHUNK, length);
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

  /** Sees to it that in these parts of two runs the same bytes are known of all keys. @returns how many are skipped. */
  #align(a: SortedRun, i: number, end: number, b: SortedRun, j: number, endB: number): number {
    const ends = [a.rows[i], a.rows[end - 1], b.rows[j], b.rows[endB - 1]];
    const shared = this.#commonPrefix(Int32Array.from(ends as number[]));
    const before = a.skipped[i] as number;
    // as long as four of six bytes tell keys apart there is no need to read others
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

  /** How many bytes all their keys begin with alike. */
  #commonPrefix(rows: Int32Array): number {
    const first = this.#keyAt(rows[0] as number, this.#keyA);
    let common = first.length;
    for (let i = 1; i < rows.length; i += 1) {
      common = commonPrefixLength(first, this.#keyAt(rows[i] as number, this.#keyB), common);
    }
    return common;
  }

  /** Six bytes behind the first `skipped` as one number; what is behind the end of the key counts as zeros. */
  #abbreviate(row: number, skipped: number): number {
    const { bytes, start, end } = this.#keyAt(row, this.#keyA);
    const from = start + skipped;
    let abbreviation = 0;
    for (let i = from; i < from + 6; i += 1)
      abbreviation = abbreviation * 256 + (i < end ? (bytes[i] as number) : 0);
    return abbreviation;
  }

  /** Where in a run the first row is that is not below `key`, or where it would be. */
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

/** How many of their first bytes are the same, `max` at most. */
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
    skipped: new Uint16Array(length).fill(NONE),
  };
}

function copyRun(run: SortedRun, from: number, target: SortedRun, at: number): void {
  target.rows.set(run.rows.subarray(from), at);
  target.abbreviations.set(run.abbreviations.subarray(from), at);
  target.skipped.set(run.skipped.subarray(from), at);
}
