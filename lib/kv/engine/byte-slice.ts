import { ViewCache } from '../../util/view-cache.ts';

/**
 * A mutable reference to a range of bytes. Creating a Buffer view costs more than processing a
 * short key, so the put path reuses slices instead.
 */
export class ByteSlice {
  bytes: Uint8Array;
  start: number;
  end: number;

  constructor(bytes: Uint8Array = EMPTY) {
    this.bytes = bytes;
    this.start = 0;
    this.end = bytes.length;
  }

  set(bytes: Uint8Array, start = 0, end = bytes.length): this {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
    return this;
  }

  get length(): number {
    return this.end - this.start;
  }

  /** A Buffer that shares memory with this slice. */
  get view(): Buffer {
    const { buffer, byteOffset } = this.bytes;
    return Buffer.from(buffer, byteOffset + this.start, this.length);
  }

  /** Returns a copy that the caller may keep. */
  toBuffer(): Buffer {
    const copy = Buffer.allocUnsafe(this.length);
    this.copy(copy, 0);
    return copy;
  }

  /** Copies the slice and returns the end offset in `target`. */
  copy(target: Uint8Array, offset: number): number {
    return copyBytes(this.bytes, this.start, this.end, target, offset);
  }
}

/**
 * Copies a range of bytes and returns the end offset in `target`. For short ranges, this is faster
 * than `Buffer.copy` and `subarray`.
 */
export function copyBytes(
  bytes: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  offset: number,
  views: ViewCache = VIEWS,
): number {
  const length = end - start;
  if (length > LOOP_COPY_MAX_BYTES) target.set(views.get(bytes, start, end), offset);
  else for (let i = start, to = offset; i < end; i += 1, to += 1) target[to] = bytes[i] as number;
  return offset + length;
}

/**
 * Compares like memcmp: negative if `a` sorts before `b`, zero if equal, and positive otherwise.
 */
export function compareSlices(a: ByteSlice, b: ByteSlice): number {
  const common = Math.min(a.length, b.length);
  for (let i = 0; i < common; i += 1) {
    const difference = (a.bytes[a.start + i] as number) - (b.bytes[b.start + i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** Like `Buffer.compare`, which is slower for short keys because it is a native call. */
export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  const common = Math.min(a.length, b.length);
  for (let i = 0; i < common; i += 1) {
    const difference = (a[i] as number) - (b[i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** Returns the smallest key that is greater than `key`, which is `key` and a zero byte. */
export function successorOf(key: Uint8Array): Buffer {
  return Buffer.concat([key], key.length + 1);
}

/** Up to this length, copying byte by byte is faster than creating a view. */
const LOOP_COPY_MAX_BYTES = 32;
const VIEWS = new ViewCache();
const EMPTY = new Uint8Array(0);

/** FNV-1a, with the high bits mixed into the low bits because small hash tables use only those. */
export function hashKey(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5;
  for (let i = start; i < end; i += 1) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193);
  return hash ^ (hash >>> 15);
}
