/**
 * A part of other bytes. A view of them costs more than the few bytes that it shows, so on the way of a put one of
 * these is filled again for each.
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

  /** The same as a view. */
  get view(): Buffer {
    const { buffer, byteOffset } = this.bytes;
    return Buffer.from(buffer, byteOffset + this.start, this.length);
  }

  /** @returns where it ends in `into`. */
  copy(target: Uint8Array, offset: number): number {
    return copyBytes(this.bytes, this.start, this.end, target, offset);
  }
}

/** @returns where they end in `into`. Node's own `copy` and `subarray` take longer than the bytes do. */
export function copyBytes(
  bytes: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  offset: number,
): number {
  const length = end - start;
  if (length > LOOP_COPY_MAX_BYTES)
    target.set(new Uint8Array(bytes.buffer, bytes.byteOffset + start, length), offset);
  else for (let i = start, to = offset; i < end; i += 1, to += 1) target[to] = bytes[i] as number;
  return offset + length;
}

/** As memcmp does: below, at or above 0 if `one` is before, at or behind `other`. */
export function compareSlices(a: ByteSlice, b: ByteSlice): number {
  const common = Math.min(a.length, b.length);
  for (let i = 0; i < common; i += 1) {
    const difference = (a.bytes[a.start + i] as number) - (b.bytes[b.start + i] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** So many are copied one by one before a view of them is made. */
const LOOP_COPY_MAX_BYTES = 32;
const EMPTY = new Uint8Array(0);

/** FNV-1a, its upper half mixed into the lower, which is all that small tables look at. */
export function hashKey(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5;
  for (let i = start; i < end; i += 1) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193);
  return hash ^ (hash >>> 15);
}
