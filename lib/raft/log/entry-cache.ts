import { assert } from '../../util/assert.ts';
import type { Index } from '../types.ts';
import {
  concatRecords,
  decodeEntries,
  decodeEntry,
  type Entry,
  endOfContiguous,
  peekRecord,
  recordBytes,
} from './entry.ts';

/** A sequence of consecutive entries, usually ones that were appended together. */
type Chunk = {
  /** The log index of the first entry. */
  readonly first: Index;
  /** The number of entries. */
  count: number;
  /** The total size of the records. */
  bytes: number;
  /**
   * The buffer that holds the records contiguously. Null if they are not contiguous, or if they are
   * the placeholders that a replay uses instead of real records.
   */
  readonly buffer: Buffer | null;
  /** The byte offset of the first record in `buffer`. */
  readonly start: number;
  /** The unused bytes of `buffer` after the records, or -1 if the cache does not own the buffer. */
  freeBytes: number;
  /**
   * The entry objects, or null once `EntryCache.pack` has dropped them. They are then decoded on
   * demand.
   */
  entries: readonly Entry[] | null;
};

/** The maximum size of a block of packed records. Blocks start small and double up to this size. */
const BLOCK_BYTES_MAX = 1 << 20;
const BLOCK_BYTES_MIN = 1 << 13;
/** Followers that keep up need few blocks, so the others are left to the garbage collector. */
const FREE_BLOCKS_AFTER_RELEASE = 4;

/**
 * An in-memory cache of the newest log entries.
 *
 * Entries stay in the chunks in which they were appended, so reading a whole chunk needs no copy.
 * Once entries have been passed on for applying, only lagging followers need them, and the cache
 * packs them: it drops the entry objects and copies the records into large blocks. This avoids
 * keeping hundreds of thousands of objects that slow down each garbage collection. The blocks are
 * reused, because V8 runs a full collection after every few dozen megabytes of buffer allocations.
 */
export class EntryCache {
  /** The index of the oldest cached entry, or of the next entry if the cache is empty. */
  first: Index;
  /** The total size of the cached records. */
  bytes = 0;
  /** The index after the newest cached entry. */
  #next: Index;
  /** The chunks in index order, without gaps. */
  #chunks: Chunk[] = [];
  /** The number of chunks at the start of `#chunks` that are packed. */
  #packedCount = 0;
  /** Evicted blocks. Reuse is safe because `sliceChunk` returns only copies of their contents. */
  readonly #freeBlocks: Buffer[] = [];

  constructor(first: Index, entries: readonly Entry[]) {
    this.first = first;
    this.#next = first;
    for (let from = 0; from < entries.length;) {
      const to = endOfContiguous(entries, from);
      this.push(entries.slice(from, to));
      from = to;
    }
  }

  push(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const chunk = createChunk(entries);
    assert(chunk.first === this.#next, 'cached entries have consecutive indexes');
    // A chunk that fits no block would keep its buffer until only a full collection can free it.
    if (chunk.bytes > BLOCK_BYTES_MAX && chunk.count > 1) {
      const half = chunk.count >>> 1;
      this.push(entries.slice(0, half));
      this.push(entries.slice(half));
      return;
    }
    this.#chunks.push(chunk);
    this.#next += chunk.count;
    this.bytes += chunk.bytes;
  }

  /**
   * Yields all cached entries. Packed entries are decoded in place, so they are valid only until
   * the cache changes.
   */
  *[Symbol.iterator](): Generator<Entry> {
    for (const { entries, buffer, start, count } of this.#chunks) {
      if (entries !== null) yield* entries;
      for (let i = 0, offset = start; entries === null && i < count; i += 1) {
        const entry = decodeEntry(buffer as Buffer, offset);
        yield entry;
        offset = entry.end;
      }
    }
  }

  /** Returns the cached entries from `from` to `to`, inclusive. */
  between(from: Index, to: Index): readonly Entry[] {
    const start = Math.max(from, this.first);
    const end = Math.min(to + 1, this.#next);
    if (end <= start) return [];
    const chunkIndex = this.#findChunk(start);
    const chunk = this.#chunks[chunkIndex] as Chunk;
    if (end <= chunk.first + chunk.count) return sliceChunk(chunk, start, end);
    const entries: Entry[] = [];
    for (let i = chunkIndex; i < this.#chunks.length; i += 1) {
      const laterChunk = this.#chunks[i] as Chunk;
      if (laterChunk.first >= end) break;
      for (const entry of sliceChunk(laterChunk, start, end)) entries.push(entry);
    }
    return entries;
  }

  /** Returns the size of the cached records from `from` to `to`, inclusive. */
  bytesBetween(from: Index, to: Index): number {
    let bytes = 0;
    for (let index = Math.max(from, this.first); index <= to && index < this.#next;) {
      const chunk = this.#chunks[this.#findChunk(index)] as Chunk;
      bytes += bytesBefore(chunk, to + 1) - bytesBefore(chunk, index);
      index = chunk.first + chunk.count;
    }
    return bytes;
  }

  /**
   * Returns the last index such that the records from `from` to that index fit in `bytesMax`. The
   * first record is always included, even if it is larger.
   */
  lastIndexWithin(from: Index, bytesMax: number): Index {
    let bytes = 0;
    for (
      let chunkIndex = this.#findChunk(from);
      chunkIndex < this.#chunks.length;
      chunkIndex += 1
    ) {
      const chunk = this.#chunks[chunkIndex] as Chunk;
      if (chunk.first >= from && bytes + chunk.bytes <= bytesMax) {
        bytes += chunk.bytes;
        continue;
      }
      for (const entry of viewChunk(chunk, from, this.#next)) {
        bytes += entry.bytes;
        if (bytes > bytesMax) return Math.max(from, entry.index - 1);
      }
    }
    return this.#next - 1;
  }

  /** Removes the entry at `from` and all later entries. */
  truncate(from: Index): void {
    while (this.#next > from && this.#chunks.length > 0) {
      const chunk = this.#chunks.pop() as Chunk;
      this.#next = chunk.first;
      this.bytes -= chunk.bytes;
      if (chunk.first < from) this.push(sliceChunk(chunk, chunk.first, from));
    }
    this.#packedCount = Math.min(this.#packedCount, this.#chunks.length);
    this.#next = Math.min(this.#next, from);
    this.first = Math.min(this.first, from);
  }

  /** Removes all entries before `first`. */
  dropBefore(first: Index): void {
    if (first <= this.first) return;
    let droppedChunks = 0;
    for (; droppedChunks < this.#chunks.length; droppedChunks += 1) {
      const { first: from, count, bytes, buffer, freeBytes } = this.#chunks[droppedChunks] as Chunk;
      if (from + count > first) break;
      this.bytes -= bytes;
      if (freeBytes >= 0 && buffer?.length === BLOCK_BYTES_MAX) this.#freeBlocks.push(buffer);
    }
    this.#chunks.splice(0, droppedChunks);
    this.#packedCount = Math.max(0, this.#packedCount - droppedChunks);
    const [oldest] = this.#chunks;
    if (oldest && oldest.first < first) {
      this.bytes -= bytesBefore(oldest, first);
      this.#chunks[0] = trimBefore(oldest, first);
    }
    this.first = first;
    this.#next = Math.max(this.#next, first);
  }

  /**
   * Evicts the oldest entries, but none after `upTo`, until the cache fits in `bytesMax`. Eviction
   * starts only when the cache is 25% over the limit, which keeps the amortized cost per entry
   * constant.
   */
  evict(upTo: Index, bytesMax: number): void {
    if (this.bytes * 4 > bytesMax * 5) this.#shrink(upTo, bytesMax);
  }

  /**
   * Like `evict`, but for entries that are no longer needed, so it also frees their blocks. The
   * target is small, so it starts only at twice that size.
   */
  release(upTo: Index, keptBytes: number): void {
    if (upTo < this.first || this.bytes <= 2 * keptBytes) return;
    this.#shrink(upTo, keptBytes);
    this.#freeBlocks.splice(keptBytes === 0 ? 0 : FREE_BLOCKS_AFTER_RELEASE);
  }

  /** The result must not depend on the chunks, because a replay starts with different ones. */
  #shrink(upTo: Index, bytesMax: number): void {
    let excessBytes = this.bytes - bytesMax;
    let first = this.first;
    for (const chunk of this.#chunks) {
      const end = chunk.first + chunk.count;
      if (chunk.bytes > excessBytes || end > upTo + 1) {
        for (const { index, bytes } of viewChunk(chunk, first, upTo + 1)) {
          if (excessBytes <= 0) break;
          excessBytes -= bytes;
          first = index + 1;
        }
        break;
      }
      excessBytes -= chunk.bytes;
      first = end;
    }
    this.dropBefore(first);
  }

  /** Packs the chunks that end at or before `index` into blocks and drops their entry objects. */
  pack(index: Index): void {
    const chunks = this.#chunks;
    let chunkIndex = this.#packedCount;
    for (; chunkIndex < chunks.length; chunkIndex += 1) {
      const chunk = chunks[chunkIndex] as Chunk;
      if (chunk.first + chunk.count > index + 1) break;
      const block = chunks[this.#packedCount - 1];
      const fits = block !== undefined && block.freeBytes >= chunk.bytes && chunk.buffer !== null;
      if (fits) appendToBlock(block, chunk);
      else chunks[this.#packedCount++] = this.#packIntoNewBlock(chunk, block?.buffer?.length ?? 0);
    }
    if (chunkIndex > this.#packedCount)
      chunks.splice(this.#packedCount, chunkIndex - this.#packedCount);
  }

  /**
   * Packs `chunk` into a new block. A chunk that is not contiguous, or is larger than a block,
   * keeps its own memory.
   */
  #packIntoNewBlock(chunk: Chunk, previousBlockBytes: number): Chunk {
    if (chunk.buffer === null) return chunk;
    if (chunk.bytes > BLOCK_BYTES_MAX) return { ...chunk, entries: null };
    const wantedBytes = Math.max(BLOCK_BYTES_MIN, chunk.bytes, 2 * previousBlockBytes);
    const size = Math.min(BLOCK_BYTES_MAX, wantedBytes);
    const freeBlock = size === BLOCK_BYTES_MAX ? this.#freeBlocks.pop() : undefined;
    const buffer = freeBlock ?? Buffer.allocUnsafeSlow(size);
    const { first } = chunk;
    const block = { first, count: 0, bytes: 0, buffer, start: 0, freeBytes: size, entries: null };
    appendToBlock(block, chunk);
    return block;
  }

  /**
   * Returns the position in `#chunks` of the chunk that contains the log index `index`. Most
   * lookups hit the newest chunk.
   */
  #findChunk(index: Index): number {
    let low = 0;
    let high = Math.max(0, this.#chunks.length - 1);
    if ((this.#chunks[high]?.first ?? 0) <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#chunks[middle] as Chunk).first <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

function createChunk(entries: readonly Entry[]): Chunk {
  const { index: first, run, start } = entries[0] as Entry;
  const { length: count } = entries;
  const isContiguous =
    endOfContiguous(entries, 0) === count && peekRecord(run, start).index === first;
  const bytes = isContiguous ? (entries[count - 1] as Entry).end - start : recordBytes(entries);
  return { first, count, bytes, buffer: isContiguous ? run : null, start, freeBytes: -1, entries };
}

/** Copies the records of a chunk to the end of `block`. The chunk must directly follow it. */
function appendToBlock(block: Chunk, { buffer, start, bytes, count }: Chunk): void {
  block.buffer?.set((buffer as Buffer).subarray(start, start + bytes), block.start + block.bytes);
  block.count += count;
  block.bytes += bytes;
  block.freeBytes -= bytes;
}

/** Returns the size of the records in a chunk that come before `index`. */
function bytesBefore({ first, count, bytes, buffer, start, entries }: Chunk, index: Index): number {
  if (index >= first + count) return bytes;
  if (entries !== null) return recordBytes(entries.slice(0, index - first));
  let offset = start;
  for (let i = first; i < index; i += 1) offset += peekRecord(buffer as Buffer, offset).bytes;
  return offset - start;
}

/** Returns `chunk` without the entries before `first`. */
function trimBefore(chunk: Chunk, first: Index): Chunk {
  const droppedBytes = bytesBefore(chunk, first);
  const droppedEntries = first - chunk.first;
  return {
    ...chunk,
    first,
    count: chunk.count - droppedEntries,
    bytes: chunk.bytes - droppedBytes,
    start: chunk.start + droppedBytes,
    entries: chunk.entries?.slice(droppedEntries) ?? null,
  };
}

/** Like `viewChunk`, but packed records are copied, because their block will be reused. */
function sliceChunk(chunk: Chunk, from: Index, to: Index): readonly Entry[] {
  const entries = viewChunk(chunk, from, to);
  if (chunk.entries !== null || entries.length === 0) return entries;
  return decodeEntries(Buffer.from(concatRecords(entries)), 0, entries.length);
}

/**
 * Returns the entries of `chunk` from `from` up to, but not including, `to`. Packed entries are
 * decoded in place, so they are valid only until the cache changes.
 */
function viewChunk(chunk: Chunk, from: Index, to: Index): readonly Entry[] {
  const start = Math.max(from, chunk.first);
  const end = Math.max(start, Math.min(to, chunk.first + chunk.count));
  const { entries, first, count } = chunk;
  if (entries === null) {
    return decodeEntries(
      chunk.buffer as Buffer,
      chunk.start + bytesBefore(chunk, start),
      end - start,
    );
  }
  return end - start === count ? entries : entries.slice(start - first, end - first);
}
