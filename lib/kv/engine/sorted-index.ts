import { ByteSlice, compareSlices } from './byte-slice.ts';

const CHUNK_ROWS = 256;

/** The rows whose keys are at least the bound of the chunk, and less than the next bound. */
type Chunk = {
  /** The length of the prefix that all keys within the bounds of the chunk share. */
  prefixBytes: number;
  size: number;
  /** Two numbers per row, in key order: the abbreviated key and the row number. */
  readonly items: Int32Array;
};

/**
 * Keeps row numbers in key order. It is a B+ tree with two levels, so no operation moves more than
 * one chunk of rows and the list of chunks.
 *
 * Keys are scattered in memory, so reading one per comparison would dominate the cost. The keys of
 * a chunk share a prefix, and the four bytes after it decide most comparisons. The index therefore
 * stores those bytes as a number (an abbreviated key).
 */
export class SortedIndex {
  readonly #keyAt: (row: number, key: ByteSlice) => ByteSlice;
  readonly #chunks: Chunk[] = [emptyChunk()];
  readonly #bounds = new ChunkBounds();
  readonly #wanted = new ByteSlice();
  readonly #other = new ByteSlice();

  /** @param keyAt Points `key` at the key of a row, and returns it. */
  constructor(keyAt: (row: number, key: ByteSlice) => ByteSlice) {
    this.#keyAt = keyAt;
  }

  /** Adds a row whose key is not in the index. */
  insert(row: number): void {
    const key = this.#keyAt(row, this.#wanted);
    const isLast = this.#isAfterLast(key);
    const index = isLast ? this.#chunks.length - 1 : this.#bounds.find(key);
    const chunk = this.#chunk(index);
    const at = 2 * (isLast ? chunk.size : this.#lowerBound(chunk, key));
    if (at < 2 * chunk.size) chunk.items.copyWithin(at + 2, at, 2 * chunk.size);
    chunk.items[at] = abbreviate(key, chunk.prefixBytes);
    chunk.items[at + 1] = row;
    chunk.size += 1;
    if (chunk.size === CHUNK_ROWS) this.#split(index);
  }

  /** Removes a row that is in the index. */
  remove(row: number): void {
    const key = this.#keyAt(row, this.#wanted);
    const index = this.#bounds.find(key);
    const chunk = this.#chunk(index);
    const at = 2 * this.#lowerBound(chunk, key);
    chunk.items.copyWithin(at, at + 2, 2 * chunk.size);
    chunk.size -= 1;
    if (chunk.size > 0 || this.#chunks.length === 1) return;
    this.#chunks.splice(index, 1);
    this.#bounds.remove(Math.max(1, index));
    this.#updatePrefix(Math.max(0, index - 1));
  }

  /**
   * Yields the row numbers from `from` (inclusive) to `to` (exclusive). Null means unbounded. The
   * index must not change during the iteration.
   */
  *between(from: Uint8Array | null, to: Uint8Array | null, descending: boolean): Iterable<number> {
    const lastIndex = this.#chunks.length - 1;
    const [first, start] = from ? this.#locate(from) : [0, 0];
    const [last, end] = to ? this.#locate(to) : [lastIndex, this.#chunk(lastIndex).size];
    for (let i = 0; i <= last - first; i += 1) {
      const index = descending ? last - i : first + i;
      const { items, size } = this.#chunk(index);
      const low = index === first ? start : 0;
      const high = index === last ? end : size;
      for (let j = 0; j < high - low; j += 1) {
        yield items[2 * (descending ? high - 1 - j : low + j) + 1] as number;
      }
    }
  }

  clear(): void {
    this.#bounds.remove(1, this.#chunks.length - 1);
    this.#chunks.length = 1;
    Object.assign(this.#chunk(0), { size: 0, prefixBytes: 0 });
  }

  #chunk(index: number): Chunk {
    return this.#chunks[index] as Chunk;
  }

  /** Ascending keys are common, and the last chunk has no prefix that would make a search cheap. */
  #isAfterLast(key: ByteSlice): boolean {
    const { items, size } = this.#chunk(this.#chunks.length - 1);
    if (size === 0) return false;
    return compareSlices(key, this.#keyAt(items[2 * size - 1] as number, this.#other)) > 0;
  }

  #locate(key: Uint8Array): readonly [chunk: number, position: number] {
    const index = this.#bounds.find(this.#wanted.set(key));
    return [index, this.#lowerBound(this.#chunk(index), this.#wanted)];
  }

  /** Returns the position of the first row in a chunk whose key is not less than `key`. */
  #lowerBound({ items, size, prefixBytes }: Chunk, key: ByteSlice): number {
    const abbreviation = abbreviate(key, prefixBytes);
    let low = 0;
    let high = size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = items[2 * middle] as number;
      const isGreater =
        abbreviation === other
          ? compareSlices(key, this.#keyAt(items[2 * middle + 1] as number, this.#other)) > 0
          : abbreviation > other;
      if (isGreater) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #split(index: number): void {
    const chunk = this.#chunk(index);
    const half = CHUNK_ROWS / 2;
    this.#bounds.insert(index + 1, this.#keyAt(chunk.items[2 * half + 1] as number, this.#other));
    const upper = emptyChunk();
    upper.items.set(chunk.items.subarray(2 * half));
    upper.prefixBytes = chunk.prefixBytes;
    upper.size = chunk.size = half;
    this.#chunks.splice(index + 1, 0, upper);
    this.#updatePrefix(index);
    this.#updatePrefix(index + 1);
  }

  /** Abbreviates the keys of a chunk again after its bounds have changed. */
  #updatePrefix(index: number): void {
    const chunk = this.#chunk(index);
    const { items, size } = chunk;
    const prefixBytes = this.#bounds.sharedBytes(index);
    if (prefixBytes === chunk.prefixBytes) return;
    chunk.prefixBytes = prefixBytes;
    for (let at = 0; at < 2 * size; at += 2) {
      items[at] = abbreviate(this.#keyAt(items[at + 1] as number, this.#other), prefixBytes);
    }
  }
}

function emptyChunk(): Chunk {
  return { prefixBytes: 0, size: 0, items: new Int32Array(2 * CHUNK_ROWS) };
}

/** The number of int32 words that hold the first bytes of a bound. */
const HEAD_WORDS = 8;

/**
 * The lowest possible key of each chunk of a `SortedIndex`, in order. The first one is empty.
 *
 * Every insert searches thousands of bounds, so their first bytes are also kept in one array, which
 * stays in the CPU cache.
 */
class ChunkBounds {
  readonly #bounds = [new ByteSlice()];
  #heads = new Int32Array(HEAD_WORDS);
  readonly #wanted = new Int32Array(HEAD_WORDS);

  /** Returns the index of the last bound that is not greater than `key`. */
  find(key: ByteSlice): number {
    let low = 0;
    let high = this.#bounds.length - 1;
    if (high > 0) writeHead(key, this.#wanted, 0);
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#isBelow(key, middle)) high = middle - 1;
      else low = middle;
    }
    return low;
  }

  /** Adds a copy of `key`. The index must be at least 1. */
  insert(index: number, key: ByteSlice): void {
    const [at, end] = [index * HEAD_WORDS, this.#bounds.length * HEAD_WORDS];
    if (end === this.#heads.length) {
      const grown = new Int32Array(2 * end);
      grown.set(this.#heads);
      this.#heads = grown;
    }
    this.#heads.copyWithin(at + HEAD_WORDS, at, end);
    writeHead(key, this.#heads, at);
    this.#bounds.splice(index, 0, new ByteSlice(new Uint8Array(key.view)));
  }

  /** Removes `count` bounds. The index must be at least 1. */
  remove(index: number, count = 1): void {
    const end = this.#bounds.length * HEAD_WORDS;
    this.#heads.copyWithin(index * HEAD_WORDS, (index + count) * HEAD_WORDS, end);
    this.#bounds.splice(index, count);
  }

  /** Returns the length of the prefix that all keys from a bound to the next one share. */
  sharedBytes(index: number): number {
    const { bytes } = this.#bounds[index] as ByteSlice;
    const next = this.#bounds[index + 1]?.bytes ?? [];
    let length = 0;
    while (length < bytes.length && bytes[length] === next[length]) length += 1;
    return length;
  }

  /** `#wanted` must hold the head of `key`. */
  #isBelow(key: ByteSlice, index: number): boolean {
    const heads = this.#heads;
    const wanted = this.#wanted;
    for (let i = 0, at = index * HEAD_WORDS; i < HEAD_WORDS; i += 1, at += 1) {
      if (wanted[i] !== heads[at]) return (wanted[i] as number) < (heads[at] as number);
    }
    return compareSlices(key, this.#bounds[index] as ByteSlice) < 0;
  }
}

function writeHead(key: ByteSlice, target: Int32Array, at: number): void {
  for (let i = 0; i < HEAD_WORDS; i += 1) target[at + i] = abbreviate(key, 4 * i);
}

/** Returns the four bytes after a prefix, padded with zeros, as an int32 that sorts like them. */
function abbreviate({ bytes, start, end }: ByteSlice, prefixBytes: number): number {
  const from = start + prefixBytes;
  let abbreviation = 0;
  for (let i = from; i < from + 4 && i < end; i += 1) {
    abbreviation |= (bytes[i] as number) << (8 * (from + 3 - i));
  }
  return abbreviation ^ (1 << 31);
}
