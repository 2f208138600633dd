import { peekRecord } from '../../raft/log/entry.ts';
import type { TermStart } from '../../raft/log/log.ts';
import type { EntryId, Index, Term } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { HEADER_BYTES } from './batch.ts';

/** Where entries that follow each other lie in one segment. */
export type Extent = {
  readonly segment: number;
  readonly offsets: Uint32Array;
  readonly end: number;
};

/** What the log has in one segment: consecutive entries, of which `first + i` begins at `offsets[i]`. */
type SegmentIndex = {
  readonly segment: number;
  /** What its batches build on. */
  readonly previous: EntryId;
  /** The lowest entry that one of its batches begins with. */
  lowest: Index;
  first: Index;
  offsets: Uint32Array;
  count: number;
  /** Where the last one ends. */
  end: number;
};

/**
 * Where each entry of the log lies on disk, and the term of each. Four to eight bytes an entry: a segment's
 * entries are consecutive, so only their offsets are kept.
 */
export class EntryIndex {
  #base: EntryId;
  #last: EntryId;
  #terms: TermStart[] = [];
  readonly #segments: SegmentIndex[] = [];

  constructor(base: EntryId, segment: number) {
    this.#base = base;
    this.#last = base;
    this.#addSegment(segment);
  }

  get base(): EntryId {
    return this.#base;
  }

  get last(): EntryId {
    return this.#last;
  }

  /** Where each term begins; those of entries that were forgotten may be among them. */
  get terms(): readonly TermStart[] {
    return this.#terms;
  }

  /** Takes note of the next batch, at `offset` of `segment`: its `count` entries replace `first` and all after it. */
  add(segment: number, offset: number, batch: Buffer, first: Index, count: number): void {
    const last = this.#segments.at(-1) as SegmentIndex;
    const part = last.segment === segment ? last : this.#addSegment(segment);
    if (count === 0) return;
    part.lowest = Math.min(part.lowest, first);
    this.#truncate(first);
    if (part.count === 0) part.first = first;
    if (part.count + count > part.offsets.length) {
      const grown = new Uint32Array(Math.max(64, (part.count + count) * 2));
      grown.set(part.offsets);
      part.offsets = grown;
    }
    let recordOffset = HEADER_BYTES;
    let currentTerm = this.#terms.at(-1)?.term;
    for (let i = 0; i < count; i += 1) {
      const { bytes, term } = peekRecord(batch, recordOffset);
      part.offsets[part.count + i] = offset + recordOffset;
      recordOffset += bytes;
      if (term === currentTerm) continue;
      currentTerm = term;
      this.#terms.push({ term, first: first + i });
    }
    part.count += count;
    part.end = offset + recordOffset;
    this.#last = { index: first + count - 1, term: currentTerm as Term };
  }

  #addSegment(segment: number): SegmentIndex {
    const part = {
      segment,
      previous: this.#last,
      lowest: Number.POSITIVE_INFINITY,
      first: 0,
      offsets: new Uint32Array(0),
      count: 0,
      end: 0,
    };
    this.#segments.push(part);
    return part;
  }

  #truncate(from: Index): void {
    if (from > this.#last.index) return;
    assert(from > this.#base.index, `entry ${from} is no longer in the log`);
    for (let i = this.#segments.length - 1; i >= 0; i -= 1) {
      const part = this.#segments[i] as SegmentIndex;
      const count = Math.max(0, from - part.first);
      if (count < part.count) {
        part.end = part.offsets[count] as number;
        part.count = count;
      }
      if (part.count > 0) break;
    }
    while ((this.#terms.at(-1)?.first ?? 0) >= from) this.#terms.pop();
    this.#last = { index: from - 1, term: this.termBefore(from) };
  }

  /**
   * Forgets the segments before the latest one that the log can begin with, at or before `upTo`. No batch in that, or
   * after it, may replace anything that lay there before it: else it could not be replayed without that.
   *
   * @returns the first segment of the log, or null if it has not changed.
   */
  compact(upTo: Index): number | null {
    let lowest = Number.POSITIVE_INFINITY;
    for (let i = this.#segments.length - 1; i > 0; i -= 1) {
      const { segment, previous, lowest: own } = this.#segments[i] as SegmentIndex;
      lowest = Math.min(lowest, own);
      if (previous.index > upTo || lowest <= previous.index) continue;
      this.#segments.splice(0, i);
      this.#base = previous;
      return segment;
    }
    return null;
  }

  bytesAfter(index: Index): number {
    let bytes = 0;
    for (const { first, offsets, count, end } of this.#segments) {
      const start = Math.max(0, index + 1 - first);
      if (start < count) bytes += end - (offsets[start] as number);
    }
    return bytes;
  }

  /** True if that is the entry at its index, or the place before the first one. */
  contains({ index, term }: EntryId): boolean {
    const isInRange = index >= this.#base.index && index <= this.#last.index;
    return isInRange && this.termBefore(index + 1) === term;
  }

  termBefore(index: Index): Term {
    return this.#terms.findLast(({ first }) => first < index)?.term ?? this.#base.term;
  }

  /**
   * The offsets of `from` and of what follows it in the same segment and in so many `bytes`, and where the last
   * of them ends at the latest. A copy: it stays right when the log is rewritten meanwhile.
   */
  extent(from: Index, bytes: number): Extent {
    const part = this.#segments.find(({ first, count }) => first <= from && from < first + count);
    assert(
      part !== undefined,
      `entry ${from} is not stored; the log holds ${this.#base.index + 1} to ${this.#last.index}`,
    );
    const { segment, offsets, count } = part;
    const endOf = (i: number): number => (i + 1 < count ? (offsets[i + 1] as number) : part.end);
    const start = from - part.first;
    const limit = (offsets[start] as number) + bytes;
    let next = start + 1;
    while (next < count && endOf(next) <= limit) next += 1;
    return { segment, offsets: offsets.slice(start, next), end: endOf(next - 1) };
  }
}
