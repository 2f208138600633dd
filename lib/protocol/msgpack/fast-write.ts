/**
 * The writer of small requests, replies and peer headers. It avoids the fixed cost of validation and
 * msgpackr, and writes the same bytes.
 */
import { Raw } from './raw.ts';
import { valueEnd } from './walk.ts';

const CHUNK_BYTES = 16 * 1024;
/** Larger requests go to msgpackr, where the fixed cost of a call no longer matters. */
const REQUEST_BYTES_MAX = CHUNK_BYTES / 2;
const FLAT_BYTES_MAX = 2048;
const HEADER_BYTES_MAX = 3;
const UINT_BYTES_MAX = 9;

/** Requests are appended to a chunk, and no part of a chunk is returned twice. */
let chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
let usedBytes = 0;

/** Returns `head` followed by `items`, or null unless all are small valid strings, Buffers or 32-bit unsigned integers. */
export function appendFast(head: Uint8Array, items: readonly unknown[]): Buffer | null {
  let bytesMax = head.length;
  for (const item of items) {
    if (typeof item === 'string') bytesMax += HEADER_BYTES_MAX + 3 * item.length;
    // An empty view may have lost its buffer, which the validator reports.
    else if (item instanceof Uint8Array && item.length > 0)
      bytesMax += HEADER_BYTES_MAX + item.length;
    else if (typeof item === 'number' && item < 2 ** 32) bytesMax += UINT_BYTES_MAX;
    else return null;
  }
  if (!reserve(bytesMax)) return null;
  const start = usedBytes;
  chunk.set(head, start);
  let at = start + head.length;
  for (const item of items) {
    if (typeof item === 'string') at = writeString(item, at);
    else at = typeof item === 'number' ? writeUint(item, at) : writeBinary(item as Uint8Array, at);
    if (at < 0) return null;
  }
  usedBytes = at;
  return chunk.subarray(start, at);
}

/**
 * Returns an array followed by `spareBytes` uninitialized bytes, or null unless it has up to 15
 * booleans, unsigned safe integers and small valid strings.
 */
export function packScalars(items: readonly unknown[], spareBytes: number): Buffer | null {
  let bytesMax = 1 + items.length * UINT_BYTES_MAX + spareBytes;
  for (const item of items) if (typeof item === 'string') bytesMax += 3 * item.length;
  if (items.length > 15 || !reserve(bytesMax)) return null;
  const start = usedBytes;
  chunk[start] = 0x90 | items.length;
  let at = start + 1;
  for (const item of items) {
    if (typeof item === 'boolean') chunk[at++] = item ? 0xc3 : 0xc2;
    else if (typeof item === 'string') at = writeString(item, at);
    else at = typeof item === 'number' ? writeUint(item, at) : -1;
    if (at < 0) return null;
  }
  usedBytes = at + spareBytes;
  return chunk.subarray(start, usedBytes);
}

/**
 * Returns a small plain object as `packPortable` or else `packExact` would, or null unless it has up to
 * 15 fields, which are scalars or plain lists of up to 15 scalars.
 */
export function packFlat(
  record: Readonly<Record<string, unknown>>,
  isPortable: boolean,
): Buffer | null {
  const names = Object.keys(record);
  if (names.length > 15 || !reserve(FLAT_BYTES_MAX)) return null;
  const [start, limit] = [usedBytes, usedBytes + FLAT_BYTES_MAX];
  let [at, count] = [start + 1, 0];
  for (const name of names) {
    const value = record[name];
    if (value === undefined) continue;
    count += 1;
    at = writeScalar(name, at, limit, isPortable);
    if (!Array.isArray(value)) at = writeScalar(value, at, limit, isPortable);
    else if (at < 0 || !isShortList(value, isPortable)) return null;
    else {
      chunk[at++] = 0x90 | value.length;
      for (const item of value) at = writeScalar(item, at, limit, isPortable);
    }
    if (at < 0) return null;
  }
  chunk[start] = 0x80 | count;
  usedBytes = at;
  return chunk.subarray(start, at);
}

/** A subclass or a further property is a part of a user's value, whose loss the validator reports. */
function isShortList(items: readonly unknown[], isPortable: boolean): boolean {
  if (items.length > 15 || Object.getPrototypeOf(items) !== Array.prototype) return false;
  return isPortable || Object.values(items).length === items.length;
}

/** Returns the end of the value, or -1 if `at` is, or if the value is of another kind or nears `limit`. */
function writeScalar(value: unknown, at: number, limit: number, isPortable: boolean): number {
  const room = limit - at - 2 * UINT_BYTES_MAX;
  if (at < 0 || room < 0) return -1;
  if (typeof value === 'string') return 3 * value.length > room ? -1 : writeString(value, at);
  if (typeof value === 'number') {
    if (!isPortable || value < 2 ** 32 || !Number.isSafeInteger(value)) return writeUint(value, at);
    chunk[at] = 0xcb;
    return chunk.writeDoubleBE(value, at + 1);
  }
  if (typeof value === 'boolean' || value === null) {
    chunk[at] = value === null ? 0xc0 : value ? 0xc3 : 0xc2;
    return at + 1;
  }
  if (!(value instanceof Raw)) return -1;
  const { bytes } = value;
  if (bytes.length > room || (!isPortable && valueEnd(bytes, 0) !== bytes.length)) return -1;
  chunk.set(bytes, at);
  return at + bytes.length;
}

/** Makes room in the chunk, or returns false if the message is too large for this writer. */
function reserve(bytes: number): boolean {
  if (bytes > REQUEST_BYTES_MAX) return false;
  if (usedBytes + bytes > chunk.length) {
    chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    usedBytes = 0;
  }
  return true;
}

/** Returns the end of the number, or -1 if it is not an unsigned safe integer. */
function writeUint(value: number, at: number): number {
  if (!Number.isSafeInteger(value) || value < 0 || Object.is(value, -0)) return -1;
  if (value < 0x80) {
    chunk[at] = value;
    return at + 1;
  }
  const log2Bytes = value < 0x100 ? 0 : value < 0x1_0000 ? 1 : value < 2 ** 32 ? 2 : 3;
  const end = at + 1 + (1 << log2Bytes);
  chunk[at] = 0xcc + log2Bytes;
  for (let i = end - 1, rest = value; i > at; i--, rest = Math.floor(rest / 0x100))
    chunk[i] = rest & 0xff;
  return end;
}

/** Returns the end of the string, or -1 if it has a lone surrogate. */
function writeString(text: string, at: number): number {
  const { length } = text;
  if (length < 32) {
    let i = 0;
    for (; i < length && text.charCodeAt(i) < 0x80; i++) chunk[at + 1 + i] = text.charCodeAt(i);
    chunk[at] = 0xa0 | length;
    if (i === length) return at + 1 + length;
  } else {
    // Most strings are ASCII, and measuring one first takes as long as writing it.
    const start = writeLength(0xd9, length, at);
    if (chunk.write(text, start) === length) return start + length;
  }
  if (!text.isWellFormed()) return -1;
  const bytes = Buffer.byteLength(text);
  const start = bytes < 32 ? chunk.writeUInt8(0xa0 | bytes, at) : writeLength(0xd9, bytes, at);
  return start + chunk.write(text, start);
}

function writeBinary(bytes: Uint8Array, at: number): number {
  const start = writeLength(0xc4, bytes.length, at);
  chunk.set(bytes, start);
  return start + bytes.length;
}

/** Writes a header with an 8-bit length, or with the next tag and a 16-bit length. */
function writeLength(tag8: number, length: number, at: number): number {
  if (length >= 0x100) return chunk.writeUInt16BE(length, chunk.writeUInt8(tag8 + 1, at));
  chunk[at] = tag8;
  chunk[at + 1] = length;
  return at + 2;
}
