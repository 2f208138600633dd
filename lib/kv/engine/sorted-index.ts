import { compareSpans, Span } from './byte-slice.ts';

/**
 * Rows in the order of their keys. Of each, six bytes of its key are known as one number: those behind the first
 * `skipped`, or none yet.
 */
type Run = {
  readonly rows: Int32Array;
  readonly leads: Float64Array;
  readonly skipped: Uint16Array;
};

/** So many new rows are sorted at a time: their numbers have to fit into what `#sort` sorts. */
const SORTED_MAX = 2 ** 20;
/** So few are compared two by two. */
const FEW = 8;
/** So many rows of the longer run are merged at a time. */
const PIECE = 512;
const NONE = 2 ** 16 - 1;

/**
 * Rows, known by their numbers, in the order of their keys. New ones are sorted among themselves, and such runs are
 * merged once they are as long as those before them: so few places move for each row, and few runs are left.
 *
 * To look at two keys for each comparison would take most of the time, since they lie anywhere in memory. Keys that
 * are close to each other begin alike, so a few bytes behind that are kept as a number, and mostly decide.
 */
export class KeyOrder {
  readonly #keyAt: (row: number, key: Span) => Span;
  /** Each more than twice as long as the next. */
  #runs: Run[] = [];
  #count = 0;
  readonly #one = new Span();
  readonly #other = new Span();

  /** @param keyAt fills `key` with the key of a row, and returns it. */
  constructor(keyAt: (row: number, key: Span) => Span) {
    this.#keyAt = keyAt;
  }

  /** Finds the places of the rows up to `count`, those before are there. Many together cost less. */
  extend(count: number): void {
    while (this.#count < count) {
      const end = Math.min(count, this.#count + SORTED_MAX);
      let run = emptyRun(end - this.#count);
      for (let i = 0; i < run.rows.length; i += 1) run.rows[i] = this.#count + i;
      this.#sort(run.rows);
      while (this.#runs.length > 0 && this.#lastRun.rows.length < 2 * run.rows.length) {
        run = this.#merged(this.#runs.pop() as Run, run);
      }
      this.#runs.push(run);
      this.#count = end;
    }
  }

  get all(): Int32Array {
    while (this.#runs.length > 1) {
      const last = this.#runs.pop() as Run;
      this.#runs.push(this.#merged(this.#runs.pop() as Run, last));
    }
    return this.#runs[0]?.rows ?? new Int32Array(0);
  }

  /** Those from `from` to before `to`, rising or falling; null is no bound. */
  *between(from: Uint8Array | null, to: Uint8Array | null, falling: boolean): Iterable<number> {
    const step = falling ? -1 : 1;
    const parts = this.#runs.map(({ rows }) => {
      const start = from ? this.#placeOf(from, rows) : 0;
      const end = to ? this.#placeOf(to, rows) : rows.length;
      return { rows, at: falling ? end - 1 : start, left: end - start };
    });
    for (;;) {
      let next: (typeof parts)[number] | null = null;
      let row = 0;
      for (const part of parts) {
        if (part.left <= 0) continue;
        const candidate = part.rows[part.at] as number;
        if (next && step * this.#compare(candidate, row) > 0) continue;
        next = part;
        row = candidate;
      }
      if (!next) return;
      yield row;
      next.at += step;
      next.left -= 1;
    }
  }

  clear(): void {
    this.#runs = [];
    this.#count = 0;
  }

  get #lastRun(): Run {
    return this.#runs.at(-1) as Run;
  }

  /** By four bytes first, since numbers are sorted without a call for each; then those that have these in common too. */
  #sort(rows: Int32Array): void {
    const shared = this.#sharedBy(rows);
    const marks = new Float64Array(rows.length);
    for (let i = 0; i < marks.length; i += 1) {
      marks[i] = Math.floor(this.#leadOf(rows[i] as number, shared) / 2 ** 16) * SORTED_MAX + i;
    }
    marks.sort();
    const before = rows.slice();
    for (let i = 0; i < rows.length; i += 1) {
      rows[i] = before[(marks[i] as number) % SORTED_MAX] as number;
    }
    const startOf = (i: number): number => Math.floor((marks[i] as number) / SORTED_MAX);
    for (let i = 0, next = 1; i < rows.length; i = next, next += 1) {
      while (next < rows.length && startOf(next) === startOf(i)) next += 1;
      const alike = rows.subarray(i, next);
      // keys that differ by zeros at their end only are all alike
      if (alike.length > FEW && alike.length < rows.length) this.#sort(alike);
      else if (alike.length > 1) alike.sort((a, b) => this.#compare(a, b));
    }
  }

  #merged(one: Run, other: Run): Run {
    const [length, otherLength] = [one.rows.length, other.rows.length];
    const merged = emptyRun(length + otherLength);
    const otherPiece = Math.ceil((PIECE * otherLength) / length);
    let [at, i, j] = [0, 0, 0];
    while (i < length && j < otherLength) {
      const end = Math.min(i + PIECE, length);
      const otherEnd = Math.min(j + otherPiece, otherLength);
      const skipped = this.#align(one, i, end, other, j, otherEnd);
      const first = at;
      for (; i < end && j < otherEnd; at += 1) {
        const distance = (one.leads[i] as number) - (other.leads[j] as number);
        const isOne =
          (distance || this.#compare(one.rows[i] as number, other.rows[j] as number)) < 0;
        const { rows, leads } = isOne ? one : other;
        const from = isOne ? i++ : j++;
        merged.rows[at] = rows[from] as number;
        merged.leads[at] = leads[from] as number;
      }
      merged.skipped.fill(skipped, first, at);
    }
    copyRun(one, i, merged, at);
    copyRun(other, j, merged, at + length - i);
    return merged;
  }

  /** Sees to it that in these parts of two runs the same bytes are known of all keys. @returns how many are skipped. */
  #align(one: Run, i: number, end: number, other: Run, j: number, otherEnd: number): number {
    const ends = [one.rows[i], one.rows[end - 1], other.rows[j], other.rows[otherEnd - 1]];
    const shared = this.#sharedBy(Int32Array.from(ends as number[]));
    const before = one.skipped[i] as number;
    // as long as four of six bytes tell keys apart there is no need to read others
    const skipped = before <= shared && shared <= before + 2 ? before : shared;
    this.#lead(one, i, end, skipped);
    this.#lead(other, j, otherEnd, skipped);
    return skipped;
  }

  #lead({ rows, leads, skipped }: Run, from: number, to: number, wanted: number): void {
    for (let i = from; i < to; i += 1) {
      if (skipped[i] === wanted) continue;
      skipped[i] = wanted;
      leads[i] = this.#leadOf(rows[i] as number, wanted);
    }
  }

  /** How many bytes all their keys begin with alike. */
  #sharedBy(rows: Int32Array): number {
    const first = this.#keyAt(rows[0] as number, this.#one);
    let common = first.length;
    for (let i = 1; i < rows.length; i += 1) {
      common = alike(first, this.#keyAt(rows[i] as number, this.#other), common);
    }
    return common;
  }

  /** Six bytes behind the first `skipped` as one number; what is behind the end of the key counts as zeros. */
  #leadOf(row: number, skipped: number): number {
    const { bytes, start, end } = this.#keyAt(row, this.#one);
    const from = start + skipped;
    let lead = 0;
    for (let i = from; i < from + 6; i += 1)
      lead = lead * 256 + (i < end ? (bytes[i] as number) : 0);
    return lead;
  }

  /** Where in a run the first row is that is not below `key`, or where it would be. */
  #placeOf(key: Uint8Array, rows: Int32Array): number {
    const wanted = new Span(key);
    let [low, high] = [0, rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#keyAt(rows[middle] as number, this.#other);
      if (compareSpans(wanted, found) > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #compare(one: number, other: number): number {
    return compareSpans(this.#keyAt(one, this.#one), this.#keyAt(other, this.#other));
  }
}

/** How many of their first bytes are the same, `max` at most. */
function alike(one: Span, other: Span, max: number): number {
  let i = 0;
  const length = Math.min(max, other.length);
  while (i < length && one.bytes[one.start + i] === other.bytes[other.start + i]) i += 1;
  return i;
}

function emptyRun(length: number): Run {
  return {
    rows: new Int32Array(length),
    leads: new Float64Array(length),
    skipped: new Uint16Array(length).fill(NONE),
  };
}

function copyRun(run: Run, from: number, into: Run, at: number): void {
  into.rows.set(run.rows.subarray(from), at);
  into.leads.set(run.leads.subarray(from), at);
  into.skipped.set(run.skipped.subarray(from), at);
}
