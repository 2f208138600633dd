import { peekRecord } from '../../raft/log/entry.ts';
import type { TermStart } from '../../raft/log/log.ts';
import type { EntryId, Index, Term } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { HEADER_BYTES } from './batch.ts';

/** Limits one read, because decoding costs much more per byte for small entries than for large. */
const EXTENT_ENTRIES_MAX = 8192;

/** The location of consecutive entries within one segment. */
export type Extent = {
  readonly segment: number;
  readonly offsets: Uint32Array;
  readonly end: number;
};

/**
 * The entries of one segment that have not been replaced. They are consecutive, and entry `first +
 * i` is at `offsets[i]`.
 */
type SegmentIndex = {
  readonly segment: number;
  /** The last entry of the log when this segment was started. */
  readonly previous: EntryId;
  /**
   * The lowest first index of any batch in this segment, even if its entries were later replaced.
   */
  lowest: Index;
  first: Index;
  offsets: Uint32Array;
  count: number;
  /** The offset just past the last entry. */
  end: number;
};

/**
 * An in-memory index of each log entry's location on disk and its term. It takes four to eight
 * bytes per entry, because the entries in a segment are consecutive and only their offsets are
 * stored.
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

  /** The first index of each term. It may include terms whose entries have been compacted. */
  get terms(): readonly TermStart[] {
    return this.#terms;
  }

  /**
   * Indexes the batch at `offset` in `segment`. Its `count` entries replace those from `first` on.
   */
  add(segment: number, offset: number, batch: Buffer, first: Index, count: number): void {
    const last = this.#segments.at(-1) as SegmentIndex;
    const segmentIndex = last.segment === segment ? last : this.#addSegment(segment);
    if (count === 0) return;
    segmentIndex.lowest = Math.min(segmentIndex.lowest, first);
    this.#truncate(first);
    if (segmentIndex.count === 0) segmentIndex.first = first;
    if (segmentIndex.count + count > segmentIndex.offsets.length) {
      const grown = new Uint32Array(Math.max(64, (segmentIndex.count + count) * 2));
      grown.set(segmentIndex.offsets);
      segmentIndex.offsets = grown;
    }
    let recordOffset = HEADER_BYTES;
    let currentTerm = this.#terms.at(-1)?.term;
    for (let i = 0; i < count; i += 1) {
      const { bytes, term } = peekRecord(batch, recordOffset);
      segmentIndex.offsets[segmentIndex.count + i] = offset + recordOffset;
      recordOffset += bytes;
      if (term === currentTerm) continue;
      currentTerm = term;
      this.#terms.push({ term, first: first + i });
    }
    segmentIndex.count += count;
    segmentIndex.end = offset + recordOffset;
    this.#last = { index: first + count - 1, term: currentTerm as Term };
  }

  #addSegment(segment: number): SegmentIndex {
    const segmentIndex = {
      segment,
      previous: this.#last,
      lowest: Number.POSITIVE_INFINITY,
      first: 0,
      offsets: new Uint32Array(0),
      count: 0,
      end: 0,
    };
    this.#segments.push(segmentIndex);
    return segmentIndex;
  }

  #truncate(from: Index): void {
    if (from > this.#last.index) return;
    assert(from > this.#base.index, `cannot replace entry ${from}: it has been compacted`);
    for (let i = this.#segments.length - 1; i >= 0; i -= 1) {
      const segmentIndex = this.#segments[i] as SegmentIndex;
      const count = Math.max(0, from - segmentIndex.first);
      if (count < segmentIndex.count) {
        segmentIndex.end = segmentIndex.offsets[count] as number;
        segmentIndex.count = count;
      }
      if (segmentIndex.count > 0) break;
    }
    while ((this.#terms.at(-1)?.first ?? 0) >= from) this.#terms.pop();
    this.#last = { index: from - 1, term: this.termBefore(from) };
  }

  /**
   * Drops as many leading segments as possible without dropping an entry after `upTo`. A segment
   * can become the first only if neither it nor a later segment has a batch that replaces an entry
   * of a dropped segment, because recovery could not replay such a batch.
   * @returns the ID of the new first segment, or null if nothing was dropped.
   */
  compact(upTo: Index): number | null {
    let lowest = Number.POSITIVE_INFINITY;
    for (let i = this.#segments.length - 1; i > 0; i -= 1) {
      const { segment, previous, lowest: segmentLowest } = this.#segments[i] as SegmentIndex;
      lowest = Math.min(lowest, segmentLowest);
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

  /** Returns whether the log has an entry with this index and term. The base counts as an entry. */
  contains({ index, term }: EntryId): boolean {
    const isInRange = index >= this.#base.index && index <= this.#last.index;
    return isInRange && this.termBefore(index + 1) === term;
  }

  /** Returns the term of the entry at `index - 1`. */
  termBefore(index: Index): Term {
    return this.#terms.findLast(({ first }) => first < index)?.term ?? this.#base.term;
  }

  /**
   * Locates entry `from` and the entries after it that are in the same segment and within `bytes`.
   * The result is a copy, so it stays valid if the log is truncated during a read.
   */
  extent(from: Index, bytes: number): Extent {
    const segmentIndex = this.#segments.find(
      ({ first, count }) => first <= from && from < first + count,
    );
    assert(
      segmentIndex !== undefined,
      `entry ${from} is not stored; the log holds ${this.#base.index + 1} to ${this.#last.index}`,
    );
    const { segment, offsets, count } = segmentIndex;
    const endOf = (i: number): number =>
      i + 1 < count ? (offsets[i + 1] as number) : segmentIndex.end;
    const start = from - segmentIndex.first;
    const limit = (offsets[start] as number) + bytes;
    let next = start + 1;
    const stop = Math.min(count, start + EXTENT_ENTRIES_MAX);
    while (next < stop && endOf(next) <= limit) next += 1;
    return { segment, offsets: offsets.slice(start, next), end: endOf(next - 1) };
  }
}
