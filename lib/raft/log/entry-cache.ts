import type { Index } from '../types.ts';
import {
  decodeEntries,
  decodeEntry,
  type Entry,
  endOfContiguous,
  peekRecord,
  recordBytes,
} from './entry.ts';

/** Consecutive entries, mostly those that came together. */
type Chunk = {
  readonly first: Index;
  count: number;
  bytes: number;
  /** The records, one behind the other; null if they do not lie so, or are blank (in a replay). */
  readonly buffer: Buffer | null;
  readonly start: number;
  /** So many bytes of `run` after them are free; -1 if it is the memory of others. */
  freeBytes: number;
  /** Null once nobody is likely to ask for them: then they are made from `run` for whoever does. */
  entries: readonly Entry[] | null;
};

/** What is settled is put together in blocks up to this size; the first ones are smaller. */
const BLOCK_BYTES = 1 << 20;
const BLOCK_BYTES_MIN = 1 << 13;

/**
 * The newest entries of a log, in the pieces in which they came: whoever asks for such a piece gets
 * it without a copy. Of what is settled only the records stay, for followers that are behind: hundreds of
 * thousands of objects would be work for each garbage collection. They are copied into blocks that are used
 * again and again, for V8 collects all garbage whenever a few dozen MB of buffers have come and gone.
 */
export class EntryCache {
  /** The oldest entry; the place after the last one if there is none. */
  first: Index;
  /** Of all records together. */
  bytes = 0;
  /** The index after the last one. */
  #next: Index;
  /** Rising by index, without gaps. */
  #chunks: Chunk[] = [];
  /** So many of them, from the oldest on, are settled. */
  #packedCount = 0;
  /** Blocks whose entries are gone. Nobody else has ever seen their memory. */
  readonly #freeBlocks: Buffer[] = [];

  constructor(first: Index, entries: readonly Entry[]) {
    this.first = first;
    this.#next = first;
    for (let from = 0; from < entries.length; ) {
      const to = endOfContiguous(entries, from);
      this.push(entries.slice(from, to));
      from = to;
    }
  }

  push(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const chunk = createChunk(entries);
    this.#chunks.push(chunk);
    this.#next += chunk.count;
    this.bytes += chunk.bytes;
  }

  /** Of what is settled each entry is made as it is asked for, where it lies: it is valid until the window changes. */
  *[Symbol.iterator](): Generator<Entry> {
    for (const { entries, buffer, start, count } of this.#chunks) {
      if (entries !== null) yield* entries;
      for (let i = 0, at = start; entries === null && i < count; i += 1) {
        const entry = decodeEntry(buffer as Buffer, at);
        yield entry;
        at = entry.end;
      }
    }
  }

  /** Those from `from` to `to` that are here. */
  between(from: Index, to: Index): readonly Entry[] {
    const start = Math.max(from, this.first);
    const end = Math.min(to + 1, this.#next);
    if (end <= start) return [];
    const at = this.#findChunk(start);
    const chunk = this.#chunks[at] as Chunk;
    if (end <= chunk.first + chunk.count) return sliceChunk(chunk, start, end);
    const entries: Entry[] = [];
    for (let i = at; i < this.#chunks.length; i += 1) {
      const next = this.#chunks[i] as Chunk;
      if (next.first >= end) break;
      for (const entry of sliceChunk(next, start, end)) entries.push(entry);
    }
    return entries;
  }

  /** Bytes of the records from `from` to `to`, which are here. */
  bytesBetween(from: Index, to: Index): number {
    let bytes = 0;
    for (let next = Math.max(from, this.first); next <= to && next < this.#next; ) {
      const chunk = this.#chunks[this.#findChunk(next)] as Chunk;
      bytes += bytesBefore(chunk, to + 1) - bytesBefore(chunk, next);
      next = chunk.first + chunk.count;
    }
    return bytes;
  }

  /** The last index up to which the records from `from` on take at most `bytesMax`; at least `from`. */
  lastIndexWithin(from: Index, bytesMax: number): Index {
    let bytes = 0;
    for (let at = this.#findChunk(from); at < this.#chunks.length; at += 1) {
      const chunk = this.#chunks[at] as Chunk;
      if (chunk.first >= from && bytes + chunk.bytes <= bytesMax) {
        bytes += chunk.bytes;
        continue;
      }
      for (const entry of sliceChunk(chunk, from, this.#next)) {
        bytes += entry.bytes;
        if (bytes > bytesMax) return Math.max(from, entry.index - 1);
      }
    }
    return this.#next - 1;
  }

  /** Lets go of the entry `from` and of all after it. */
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

  /** Lets go of all before `first`. */
  dropBefore(first: Index): void {
    if (first <= this.first) return;
    let dropped = 0;
    for (; dropped < this.#chunks.length; dropped += 1) {
      const { first: from, count, bytes, buffer, freeBytes } = this.#chunks[dropped] as Chunk;
      if (from + count > first) break;
      this.bytes -= bytes;
      if (freeBytes >= 0 && buffer?.length === BLOCK_BYTES) this.#freeBlocks.push(buffer);
    }
    this.#chunks.splice(0, dropped);
    this.#packedCount = Math.max(0, this.#packedCount - dropped);
    const [oldest] = this.#chunks;
    if (oldest && oldest.first < first) {
      this.bytes -= bytesBefore(oldest, first);
      this.#chunks[0] = trimBefore(oldest, first);
    }
    this.first = first;
    this.#next = Math.max(this.#next, first);
  }

  /**
   * Once there is a quarter more than `bytesMax`, lets go of the oldest entries until there is no more than that,
   * but of none after `upTo`. The slack keeps the cost per entry constant.
   */
  evict(upTo: Index, bytesMax: number): void {
    if (this.bytes * 4 <= bytesMax * 5) return;
    let surplus = this.bytes - bytesMax;
    let first = this.first;
    for (const chunk of this.#chunks) {
      const end = chunk.first + chunk.count;
      if (chunk.bytes > surplus || end > upTo + 1) {
        for (const { index, bytes } of sliceChunk(chunk, first, upTo + 1)) {
          if (surplus <= 0) break;
          surplus -= bytes;
          first = index + 1;
        }
        break;
      }
      surplus -= chunk.bytes;
      first = end;
    }
    this.dropBefore(first);
  }

  /** All up to `index` is committed and handed on: nobody needs objects for what lies before it. */
  pack(index: Index): void {
    const chunks = this.#chunks;
    let at = this.#packedCount;
    for (; at < chunks.length; at += 1) {
      const chunk = chunks[at] as Chunk;
      if (chunk.first + chunk.count > index + 1) break;
      const block = chunks[this.#packedCount - 1];
      const fits = block !== undefined && block.freeBytes >= chunk.bytes && chunk.buffer !== null;
      if (fits) appendToBlock(block, chunk);
      else chunks[this.#packedCount++] = this.#packIntoNewBlock(chunk, block?.buffer?.length ?? 0);
    }
    if (at > this.#packedCount) chunks.splice(this.#packedCount, at - this.#packedCount);
  }

  /** The same in a block of its own, if it can be in one. @param before size of the block before. */
  #packIntoNewBlock(chunk: Chunk, previousBlockBytes: number): Chunk {
    if (chunk.buffer === null) return chunk;
    if (chunk.bytes > BLOCK_BYTES) return { ...chunk, entries: null };
    const wanted = Math.max(BLOCK_BYTES_MIN, chunk.bytes, 2 * previousBlockBytes);
    const size = Math.min(BLOCK_BYTES, wanted);
    const freeBlock = size === BLOCK_BYTES ? this.#freeBlocks.pop() : undefined;
    const buffer = freeBlock ?? Buffer.allocUnsafeSlow(size);
    const { first } = chunk;
    const block = { first, count: 0, bytes: 0, buffer, start: 0, freeBytes: size, entries: null };
    appendToBlock(block, chunk);
    return block;
  }

  /** Which piece holds the entry at `index`. The newest are asked for most. */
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

/** Copies the records of `piece` behind those of `block`, which they follow. */
function appendToBlock(block: Chunk, { buffer, start, bytes, count }: Chunk): void {
  block.buffer?.set((buffer as Buffer).subarray(start, start + bytes), block.start + block.bytes);
  block.count += count;
  block.bytes += bytes;
  block.freeBytes -= bytes;
}

/** Bytes of the records of a piece that lie before `index`. */
function bytesBefore({ first, count, bytes, buffer, start, entries }: Chunk, index: Index): number {
  if (index >= first + count) return bytes;
  if (entries !== null) return recordBytes(entries.slice(0, index - first));
  let at = start;
  for (let i = first; i < index; i += 1) at += peekRecord(buffer as Buffer, at).bytes;
  return at - start;
}

/** What is left of a piece without the entries before `first`. */
function trimBefore(chunk: Chunk, first: Index): Chunk {
  const dropped = bytesBefore(chunk, first);
  const skipped = first - chunk.first;
  return {
    ...chunk,
    first,
    count: chunk.count - skipped,
    bytes: chunk.bytes - dropped,
    start: chunk.start + dropped,
    entries: chunk.entries?.slice(skipped) ?? null,
  };
}

/** Those of a piece from `from` on that lie before `to`. What is settled is copied: its memory is used again. */
function sliceChunk(chunk: Chunk, from: Index, to: Index): readonly Entry[] {
  const start = Math.max(from, chunk.first);
  const end = Math.max(start, Math.min(to, chunk.first + chunk.count));
  const { entries, first, count } = chunk;
  if (entries === null) {
    const at = chunk.start + bytesBefore(chunk, start);
    const records = (chunk.buffer as Buffer).subarray(at, chunk.start + bytesBefore(chunk, end));
    return decodeEntries(Buffer.from(records), 0, end - start);
  }
  return end - start === count ? entries : entries.slice(start - first, end - first);
}
