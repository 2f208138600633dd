import { ByteSlice, compareSlices } from './byte-slice.ts';

/** The number of int32 words that hold the first bytes of a bound. */
const HEAD_WORDS = 8;

/**
 * The lowest possible key of each chunk of a `SortedIndex`, in order. The first one is empty.
 *
 * Every insert searches thousands of bounds, so their first bytes are also kept in one array, which
 * stays in the CPU cache.
 */
export class ChunkBounds {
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
export function abbreviate({ bytes, start, end }: ByteSlice, prefixBytes: number): number {
  const from = start + prefixBytes;
  let abbreviation = 0;
  for (let i = from; i < from + 4 && i < end; i += 1) {
    abbreviation |= (bytes[i] as number) << (8 * (from + 3 - i));
  }
  return abbreviation ^ (1 << 31);
}
