import { mix } from './fingerprint.ts';
import { type Header, readHeader } from './header.ts';
import { readTimestamp } from './timestamp.ts';
import { MESSAGE_DEPTH_MAX, numberAt, valueEnd } from './walk.ts';

/** Compares two values of at most 64 KiB under the rules of cluster version 4 (see `sameValue`). */
export function isCanonicallyEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (![a, b].every((bytes) => valueEnd(bytes, 0, MESSAGE_DEPTH_MAX) === bytes.length))
    return false;
  return new CanonicalOrder(Buffer.concat([a, b])).compare(0, a.length) === 0;
}

/** Values of different ranks are never equal. */
const RANKS = { nil: 0, bool: 1, int: 2, float: 2, str: 3, bin: 4, ext: 5, array: 6, map: 7 };
const RANK_BY_TAG = Uint8Array.from(
  { length: 256 },
  (_, tag) => RANKS[readHeader(Uint8Array.of(tag, 0, 0, 0, 0), 0).type],
);
/** Up to this length, a loop is faster than a native comparison. */
const LOOP_COMPARE_BYTES_MAX = 64;

/**
 * A total order of the valid msgpack values in one buffer, which are named by their offsets. It
 * decodes nothing, skips the parts that have the same bytes, and stops at the first difference. It
 * is an order so that the keys of a map can be sorted, instead of being compared in pairs.
 */
class CanonicalOrder {
  readonly #source: Buffer;
  /** The end of each value that has been passed, so that nested values are walked only once. */
  readonly #ends: Int32Array;
  /** The maps that are part of a key, which are hashed and compared repeatedly. */
  readonly #keyMaps = new Map<
    number,
    { readonly keys: readonly number[]; readonly hash: number }
  >();

  constructor(source: Buffer) {
    this.#source = source;
    this.#ends = new Int32Array(source.length);
  }

  readonly compare = (a: number, b: number): number => {
    const source = this.#source;
    const rank = RANK_BY_TAG[source[a] as number] as number;
    const difference = rank - (RANK_BY_TAG[source[b] as number] as number);
    if (difference !== 0) return difference;
    if (rank <= RANKS.bool) return (source[a] as number) - (source[b] as number);
    if (rank === RANKS.int) return compareNumbers(numberAt(source, a), numberAt(source, b));
    if (rank === RANKS.map) return this.#compareMaps(a, b);
    if (rank === RANKS.ext) return this.#compareExtensions(a, b);
    const left = readHeader(source, a);
    const right = readHeader(source, b);
    if (left.length !== right.length) return left.length - right.length;
    if (rank !== RANKS.array) return this.#compareBytes(left.start, right.start, left.length);
    return this.#compareEncodings(a, b) && this.#compareItems(left, right);
  };

  #compareItems(left: Header, right: Header): number {
    for (let i = 0, a = left.start, b = right.start; i < left.length; i += 1) {
      const difference = this.compare(a, b);
      if (difference !== 0) return difference;
      a = this.#findEnd(a);
      b = this.#findEnd(b);
    }
    return 0;
  }

  #compareMaps(a: number, b: number): number {
    if (this.#compareEncodings(a, b) === 0) return 0;
    const left = this.#sortKeys(a);
    const right = this.#sortKeys(b);
    let difference = left.length - right.length;
    for (let i = 0; i < left.length && difference === 0; i += 1) {
      const key = left[i] as number;
      const other = right[i] as number;
      difference =
        this.compare(key, other) || this.compare(this.#findEnd(key), this.#findEnd(other));
    }
    return difference;
  }

  /**
   * Returns the keys of a map, sorted by hash and then by value, so that few of them have to be
   * compared. Of a repeated key, only the last entry remains.
   */
  #sortKeys(map: number): readonly number[] {
    const cached = this.#keyMaps.get(map);
    if (cached) return cached.keys;
    const { start, length } = readHeader(this.#source, map);
    // Each item has a hash in its upper half, and the distance of the key from `start` in the lower.
    const items = new Int32Array(length);
    for (let i = 0, key = start; i < length; i += 1, key = this.#findEnd(this.#findEnd(key)))
      items[i] = (this.#hash(key) & ~0xffff) | (key - start);
    items.sort();
    const keys: number[] = [];
    for (let i = 0, first = 0; i < length; i += 1) {
      const item = items[i] as number;
      if (i > 0 && item >> 16 !== (items[i - 1] as number) >> 16) first = keys.length;
      this.#insertKey(keys, first, start + (item & 0xffff));
    }
    return keys;
  }

  /** Equal values have the same hash. */
  #hash(at: number): number {
    const source = this.#source;
    const rank = RANK_BY_TAG[source[at] as number] as number;
    if (rank === RANKS.int) return hashNumber(numberAt(source, at));
    if (rank === RANKS.map) return this.#hashMap(at);
    const header = readHeader(source, at);
    const time = rank === RANKS.ext ? readTimestamp(source, header) : null;
    if (time !== null) return hashNumber(time % 0x7fff_ffffn);
    let hash = mix(rank, header.length);
    for (let i = 0, item = header.start; i < header.length; i += 1) {
      hash = mix(hash, rank === RANKS.array ? this.#hash(item) : (source[item] as number));
      item = rank === RANKS.array ? this.#findEnd(item) : item + 1;
    }
    return hash;
  }

  #hashMap(map: number): number {
    const cached = this.#keyMaps.get(map);
    if (cached) return cached.hash;
    const keys = this.#sortKeys(map);
    let hash = RANKS.map;
    for (const key of keys) hash = mix(mix(hash, this.#hash(key)), this.#hash(this.#findEnd(key)));
    this.#keyMaps.set(map, { keys, hash });
    return hash;
  }

  /** Inserts a key among those from `first` on, or replaces an equal one. */
  #insertKey(keys: number[], first: number, key: number): void {
    let low = first;
    for (let high = keys.length; low < high;) {
      const middle = (low + high) >>> 1;
      const difference = this.compare(key, keys[middle] as number);
      if (difference === 0) {
        keys[middle] = key;
        return;
      }
      if (difference > 0) low = middle + 1;
      else high = middle;
    }
    if (low === keys.length) keys.push(key);
    else keys.splice(low, 0, key);
  }

  #compareExtensions(a: number, b: number): number {
    const left = readTimestamp(this.#source, readHeader(this.#source, a));
    const right = readTimestamp(this.#source, readHeader(this.#source, b));
    if (left !== null && right !== null) return compareNumbers(left, right);
    return Number(left === null) - Number(right === null) || this.#compareEncodings(a, b);
  }

  #compareEncodings(a: number, b: number): number {
    const length = this.#findEnd(a) - a;
    return length - (this.#findEnd(b) - b) || this.#compareBytes(a, b, length);
  }

  #compareBytes(a: number, b: number, length: number): number {
    const source = this.#source;
    if (length > LOOP_COMPARE_BYTES_MAX)
      return source.compare(source, b, b + length, a, a + length);
    for (let i = 0; i < length; i += 1) {
      const difference = (source[a + i] as number) - (source[b + i] as number);
      if (difference !== 0) return difference;
    }
    return 0;
  }

  #findEnd(at: number): number {
    const tag = this.#source[at] as number;
    if (tag < 0x80 || tag >= 0xe0) return at + 1;
    if (tag >= 0xa0 && tag < 0xc0) return at + 1 + (tag & 0x1f);
    return this.#ends[at] || this.#walk(at);
  }

  #walk(at: number): number {
    const { type, start, length } = readHeader(this.#source, at);
    if (type !== 'array' && type !== 'map') return start + length;
    let end = start;
    for (let i = type === 'map' ? 2 * length : length; i > 0; i -= 1) end = this.#findEnd(end);
    this.#ends[at] = end;
    return end;
  }
}

/** Compares exactly, also a bigint with a float. NaN equals itself, and follows all other numbers. */
function compareNumbers(a: number | bigint, b: number | bigint): number {
  if (a < b) return -1;
  return a > b ? 1 : Number(Number.isNaN(a)) - Number(Number.isNaN(b));
}

const FLOAT = new DataView(new ArrayBuffer(8));

function hashNumber(value: number | bigint): number {
  // NaN and zero have several bit patterns.
  FLOAT.setFloat64(0, Number(value) || 0);
  return mix(mix(0, FLOAT.getInt32(0)), FLOAT.getInt32(4));
}
