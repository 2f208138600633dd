import { isUtf8 } from 'node:buffer';

/**
 * Low-level msgpack readers: value boundaries, numbers and strings.
 * @see https://github.com/msgpack/msgpack/blob/master/spec.md
 */

/** The maximum nesting depth of a request argument. Python's msgpack writes up to 511 levels. */
export const DEPTH_MAX = 512;
/** The maximum depth of a whole message. A reply wraps a user value in up to five more levels. */
export const MESSAGE_DEPTH_MAX = DEPTH_MAX + 8;
/** Error codes that the functions below return instead of an offset. */
export const TRUNCATED = -1;
export const TOO_DEEP = -2;
export const RESERVED = -3;
export const NOT_A_STRING = -4;

/**
 * Returns the end of the value that starts at `start`, or TRUNCATED, TOO_DEEP or RESERVED. It uses
 * constant memory and reads only the first `size` bytes.
 */
export function valueEnd(
  bytes: Uint8Array,
  start: number,
  depthMax = DEPTH_MAX,
  size = bytes.length,
): number {
  let at = start;
  let depth = 0;
  let remaining = 1;
  for (;;) {
    if (at >= size) return TRUNCATED;
    const tag = bytes[at++] as number;
    remaining--;
    let itemCount = 0;
    if (tag < 0x80 || tag >= 0xe0) {
      // A fixint has no bytes after its tag.
    } else if (tag < 0x90) itemCount = (tag & 0x0f) * 2;
    else if (tag < 0xa0) itemCount = tag & 0x0f;
    else if (tag < 0xc0) at += tag & 0x1f;
    else if (tag >= 0xdc) {
      const width = 2 << (tag & 1);
      if (at + width > size) return TRUNCATED;
      itemCount = lengthAt(bytes, at, width) * (tag >= 0xde ? 2 : 1);
      at += width;
    } else {
      const lengthBytes = LENGTH_BYTES[tag - 0xc0] as number;
      const fixedBytes = FIXED_BYTES[tag - 0xc0] as number;
      if (fixedBytes < 0) return RESERVED;
      if (at + lengthBytes > size) return TRUNCATED;
      if (lengthBytes > 0) at += lengthAt(bytes, at, lengthBytes);
      at += lengthBytes + fixedBytes;
    }
    if (itemCount > 0) {
      // Every item takes at least one byte, so a larger count cannot be satisfied.
      if (itemCount > size - at) return TRUNCATED;
      if (depth === depthMax) return TOO_DEEP;
      REMAINING_BY_DEPTH[depth++] = remaining;
      remaining = itemCount;
    }
    while (remaining === 0) {
      if (depth === 0) return at > size ? TRUNCATED : at;
      remaining = REMAINING_BY_DEPTH[--depth] as number;
    }
  }
}

/** The number of values left in each container that `valueEnd` has entered. */
const REMAINING_BY_DEPTH = new Float64Array(MESSAGE_DEPTH_MAX);

// For each tag from 0xc0 to 0xdb: the width of its length field, and the number of additional fixed
// bytes (-1 for the reserved tag).
const LENGTH_BYTES = [
  0, 0, 0, 0, 1, 2, 4, 1, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4,
];
const FIXED_BYTES = [
  0, -1, 0, 0, 0, 0, 0, 1, 1, 1, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17, 0, 0, 0,
];

export function describeScanError(code: number): string {
  if (code === TOO_DEEP) return 'the value is nested too deeply';
  if (code === RESERVED) return 'found the byte 0xc1, which msgpack never uses';
  return 'the value is truncated';
}

/** Returns the offset of the content of the string at `at`, or NOT_A_STRING or TRUNCATED. */
export function stringStart(source: Buffer, at: number): number {
  const tag = source[at];
  if (tag === undefined) return TRUNCATED;
  if (tag >= 0xa0 && tag < 0xc0) return at + 1;
  return tag >= 0xd9 && tag <= 0xdb ? at + 1 + (1 << (tag - 0xd9)) : NOT_A_STRING;
}

/** Decodes the bytes between two offsets, or returns null if they are not valid UTF-8. */
export function decodeUtf8(source: Buffer, start: number, end: number): string | null {
  if (!isAscii(source, start, end)) {
    return isUtf8(source.subarray(start, end)) ? source.toString('utf8', start, end) : null;
  }
  if (end - start > LOOP_DECODE_BYTES_MAX) return source.toString('latin1', start, end);
  let text = '';
  for (let at = start; at < end; at++) text += String.fromCharCode(source[at] as number);
  return text;
}

/** Up to this length, a loop is faster than a native call, and V8 keeps the string flat. */
const LOOP_DECODE_BYTES_MAX = 12;

export function isValidUtf8(source: Buffer, start: number, end: number): boolean {
  return isAscii(source, start, end) || isUtf8(source.subarray(start, end));
}

function isAscii(source: Buffer, start: number, end: number): boolean {
  if (end - start > 256) return false; // At this length, the native UTF-8 check is faster.
  for (let at = start; at < end; at++) if ((source[at] as number) > 0x7f) return false;
  return true;
}

/** With fewer slots, names of one request, such as `seq` and `key`, would evict each other. */
const NAME_SLOTS = 2048;
/** Caches short ASCII strings by hash, because the same field names occur in every message. */
const NAME_CACHE: (string | undefined)[] = new Array(NAME_SLOTS).fill(undefined);
const IS_INTERNED = new Uint8Array(NAME_SLOTS);
const CACHED_NAME_BYTES_MAX = 64;

/** Like `decodeUtf8`, but caches the result. Use it for short strings that repeat. */
export function decodeName(source: Buffer, start: number, end: number): string | null {
  if (end - start > CACHED_NAME_BYTES_MAX) return decodeUtf8(source, start, end);
  let slot = end - start;
  for (let at = start; at < end; at++)
    slot = (slot * 31 + (source[at] as number)) & (NAME_SLOTS - 1);
  const cached = NAME_CACHE[slot];
  if (cached !== undefined && cached.length === end - start && isNameAt(cached, source, start)) {
    return IS_INTERNED[slot] === 1 ? cached : intern(slot, cached);
  }
  const name = decodeUtf8(source, start, end);
  if (name === null || name.length !== end - start) return name;
  NAME_CACHE[slot] = name;
  IS_INTERNED[slot] = 0;
  return name;
}

/** Replaces a name that has recurred with V8's copy for property keys, which it compares by address. */
function intern(slot: number, name: string): string {
  const [interned = name] = Object.keys({ [name]: 0 });
  NAME_CACHE[slot] = interned;
  IS_INTERNED[slot] = 1;
  return interned;
}

function isNameAt(name: string, source: Buffer, start: number): boolean {
  for (let i = 0; i < name.length; i++) {
    if (name.charCodeAt(i) !== source[start + i]) return false;
  }
  return true;
}

/** Decodes the number whose tag is at `at`. An integer outside the safe range becomes a bigint. */
export function numberAt(source: Buffer, at: number): number | bigint {
  const tag = source[at] as number;
  switch (tag) {
    case 0xca:
      return source.readFloatBE(at + 1);
    case 0xcb:
      return source.readDoubleBE(at + 1);
    case 0xcc:
      return source[at + 1] as number;
    case 0xcd:
      return u16(source, at + 1);
    case 0xce:
      return u32(source, at + 1);
    case 0xcf:
    case 0xd3:
      return int64At(source, at + 1, tag === 0xd3);
    case 0xd0:
      return source.readInt8(at + 1);
    case 0xd1:
      return source.readInt16BE(at + 1);
    case 0xd2:
      return source.readInt32BE(at + 1);
    default:
      return tag < 0x80 ? tag : tag - 0x100;
  }
}

function int64At(source: Buffer, at: number, signed: boolean): number | bigint {
  const high = signed ? source.readInt32BE(at) : u32(source, at);
  const value = high * 0x1_0000_0000 + u32(source, at + 4);
  if (Number.isSafeInteger(value)) return value;
  return signed ? source.readBigInt64BE(at) : source.readBigUInt64BE(at);
}

/** Reads a length field of 1, 2 or 4 bytes. */
export function lengthAt(bytes: Uint8Array, at: number, width: number): number {
  if (width === 1) return bytes[at] as number;
  return width === 2 ? u16(bytes, at) : u32(bytes, at);
}

export function u16(bytes: Uint8Array, at: number): number {
  return ((bytes[at] as number) << 8) | (bytes[at + 1] as number);
}

export function u32(bytes: Uint8Array, at: number): number {
  return ((u16(bytes, at) << 16) | u16(bytes, at + 2)) >>> 0;
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
