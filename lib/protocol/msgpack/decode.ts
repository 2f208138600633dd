import { isDecodableByMsgpackr } from './decodable.ts';
import { msgpackr } from './msgpackr.ts';
import { Raw } from './raw.ts';
import { decodeTimestamp } from './timestamp.ts';
import {
  asBuffer,
  decodeName,
  decodeUtf8,
  describeScanError,
  lengthAt,
  MESSAGE_DEPTH_MAX,
  numberAt,
  valueEnd,
} from './walk.ts';

/**
 * Decodes exactly one msgpack value. Returns `{ value }`, or an error message for invalid input.
 */
export function unpack(
  bytes: Uint8Array,
  decodeDates = true,
): { readonly value: unknown } | string {
  const unpacked = unpackAt(bytes, 0, decodeDates);
  if (typeof unpacked === 'string') return unpacked;
  const { value, end } = unpacked;
  return end === bytes.length ? { value } : 'unexpected bytes after the end of the value';
}

/**
 * Decodes the msgpack value at `start`, or returns an error message. It is safe for untrusted
 * input: it runs no code, never modifies a prototype, and uses time and memory proportional to the
 * input.
 *
 * - Integers beyond 2^53 become bigints.
 * - A bin is copied into a Buffer.
 * - A map with a key that is not a string becomes a Map.
 * - A timestamp becomes a Date if `decodeDates` is true.
 * - Other extensions, and strings that are not UTF-8, become Raw.
 */
export function unpackAt(
  bytes: Uint8Array,
  start: number,
  decodeDates = true,
): { readonly value: unknown; readonly end: number } | string {
  const end = valueEnd(bytes, start, MESSAGE_DEPTH_MAX);
  if (end < 0) return describeScanError(end);
  const buffer = asBuffer(bytes);
  if (end - start >= MSGPACKR_BYTES_MIN && isDecodableByMsgpackr(buffer, start)) {
    // msgpackr adds a property to its input, so it gets a view of its own.
    return { value: unpackr.unpack(buffer.subarray(start, end)), end };
  }
  return { value: decodeWithoutMsgpackr(buffer, start, decodeDates), end };
}

/** Below this size, which covers typical put and get replies, `decodeWithoutMsgpackr` is faster. */
const MSGPACKR_BYTES_MIN = 4096;

/** `int64AsType` is exact here, because values with unsafe integers are not given to msgpackr. */
const unpackr = new msgpackr.Unpackr({
  useRecords: false,
  mapsAsObjects: true,
  int64AsType: 'number',
  copyBuffers: true,
});

/** Decodes any value that `valueEnd` has accepted, including those that msgpackr would alter. */
export function decodeWithoutMsgpackr(bytes: Buffer, start: number, decodeDates: boolean): unknown {
  source = bytes;
  at = start;
  shouldDecodeDates = decodeDates;
  const value = decodeNext();
  source = EMPTY;
  return value;
}

/**
 * Decodes a small map that `valueEnd` has accepted, if its first field is `id`, as in a node's replies.
 * It returns that field apart from the others, which saves a copy of them.
 */
export function decodeIdAndRest(
  bytes: Buffer,
  start: number,
  end: number,
): { readonly id: unknown; readonly rest: unknown } | null {
  const isShort = (bytes[start] as number) >> 4 === 0x8 && end - start < MSGPACKR_BYTES_MIN;
  if (!isShort || end - start < 5 || bytes.readUIntBE(start + 1, 3) !== ENCODED_ID) return null;
  source = bytes;
  at = start + 4;
  shouldDecodeDates = true;
  const decoded = { id: decodeNext(), rest: decodeMap(((bytes[start] as number) & 0x0f) - 1, 0) };
  source = EMPTY;
  return decoded;
}

/** The three bytes of the string `id`. */
const ENCODED_ID = 0xa2_69_64;

/**
 * Decodes a map with string keys, such as a request, reply or event, or returns an error message.
 */
export function unpackMap(bytes: Uint8Array): Record<string, unknown> | string {
  const unpacked = unpack(bytes);
  if (typeof unpacked === 'string') return unpacked;
  return isObject(unpacked.value) ? unpacked.value : 'not a map with string keys';
}

/** Returns whether a decoded value was a map whose keys are all strings. */
export function isObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  return Object.getPrototypeOf(value) === Object.prototype;
}

const EMPTY = Buffer.alloc(0);
// The decoder's state. The input has been validated, so its depth is safe for recursion.
let source: Buffer = EMPTY;
let at = 0;
let shouldDecodeDates = true;

function decodeNext(): unknown {
  const tag = source[at] as number;
  if (tag < 0x80 || tag >= 0xe0) return decodeNumber(1);
  if (tag < 0x90) return decodeMap(tag & 0x0f, 1);
  if (tag < 0xa0) return decodeArray(tag & 0x0f, 1);
  if (tag < 0xc0) return decodeShortString(tag & 0x1f);
  if (tag >= 0xdc) {
    const width = 2 << (tag & 1);
    const count = lengthAt(source, at + 1, width);
    return tag < 0xde ? decodeArray(count, 1 + width) : decodeMap(count, 1 + width);
  }
  if (tag >= 0xd9) return decodeStringOrBinary(1 << (tag - 0xd9), false);
  if (tag >= 0xd4 || (tag >= 0xc7 && tag <= 0xc9)) return decodeExtension();
  if (tag >= 0xca) return decodeNumber(tag < 0xcc ? (tag === 0xca ? 5 : 9) : 1 + (1 << (tag & 3)));
  if (tag >= 0xc4) return decodeStringOrBinary(1 << (tag - 0xc4), true);
  at++;
  return tag === 0xc0 ? null : tag === 0xc3;
}

function decodeNumber(byteCount: number): number | bigint {
  const value = numberAt(source, at);
  at += byteCount;
  return value;
}

/** @param width the size of the length field. */
function decodeStringOrBinary(width: number, isBin: boolean): unknown {
  const start = at;
  const contentStart = start + 1 + width;
  at = contentStart + lengthAt(source, start + 1, width);
  if (isBin) return Buffer.from(source.subarray(contentStart, at));
  return decodeUtf8(source, contentStart, at) ?? copyRaw(start);
}

/** Decodes a short string through the name cache, because field names repeat constantly. */
function decodeShortString(length: number): unknown {
  const start = at;
  at += 1 + length;
  return decodeName(source, start + 1, at) ?? copyRaw(start);
}

/** Copies the bytes, so that a value kept by the application does not retain its whole frame. */
function copyRaw(start: number): Raw {
  return new Raw(Buffer.from(source.subarray(start, at)));
}

function decodeArray(count: number, headerBytes: number): unknown[] {
  at += headerBytes;
  const items: unknown[] = [];
  for (let i = 0; i < count; i++) items.push(decodeNext());
  return items;
}

/**
 * Decodes to an object while the keys are strings, and switches to a Map at the first other key.
 */
function decodeMap(count: number, headerBytes: number): unknown {
  at += headerBytes;
  const object: Record<string, unknown> = {};
  for (let i = 0; i < count; i++) {
    const key = decodeNext();
    if (typeof key !== 'string')
      return decodeRemainingEntries(new Map(Object.entries(object)), key, count - i);
    if (key === '__proto__') defineField(object, key, decodeNext());
    else object[key] = decodeNext();
  }
  return object;
}

function decodeRemainingEntries(
  map: Map<unknown, unknown>,
  firstKey: unknown,
  count: number,
): unknown {
  map.set(firstKey, decodeNext());
  for (let i = 1; i < count; i++) map.set(decodeNext(), decodeNext());
  return map;
}

/** Defines an own property. Assigning to `__proto__` would change the prototype instead. */
function defineField(object: object, name: string, value: unknown): void {
  const options = { configurable: true, enumerable: true, writable: true };
  Object.defineProperty(object, name, { value, ...options });
}

function decodeExtension(): unknown {
  const start = at;
  at = valueEnd(source, at);
  return (shouldDecodeDates ? decodeTimestamp(source.subarray(start, at)) : null) ?? copyRaw(start);
}
