import { Raw } from './raw.ts';
import {
  asBuffer,
  DEPTH_MAX,
  decodeName,
  decodeUtf8,
  describeScanError,
  NOT_A_STRING,
  numberAt,
  stringStart,
  TRUNCATED,
  u16,
  u32,
  valueEnd,
} from './walk.ts';

/**
 * A msgpack scanner for untrusted input. It finds the boundaries of values without decoding nested
 * ones. It never throws, never recurses, and never allocates according to a declared length.
 */

/** The maximum number of fields that `scanMap` accepts. Valid requests have fewer than half. */
const FIELDS_MAX = 64;
export const NAME_BYTES_MAX = 64;

/** Splits a map with string keys into views of its values, or returns an error message. */
export function scanMap(bytes: Uint8Array, depthMax = DEPTH_MAX): Map<string, Raw> | string {
  const source = asBuffer(bytes);
  const count = readItemCount(source, 0x80);
  if (typeof count === 'string') return count;
  if (count > FIELDS_MAX) return `the map has more than ${FIELDS_MAX} fields`;
  const fields = new Map<string, Raw>();
  let at = headerBytes(source);
  for (let i = 0; i < count; i++) {
    const start = stringStart(source, at);
    const end = start < 0 ? start : valueEnd(source, at);
    if (end < 0)
      return start === NOT_A_STRING
        ? `the name of field ${i} is not a string`
        : describeScanError(end);
    if (end - start > NAME_BYTES_MAX) {
      return `the name of field ${i} is longer than ${NAME_BYTES_MAX} bytes`;
    }
    const name = decodeName(source, start, end);
    if (name === null) return `the name of field ${i} is not UTF-8`;
    at = valueEnd(source, end, depthMax);
    if (at < 0) return describeScanError(at);
    fields.set(name, new Raw(source.subarray(end, at)));
    if (fields.size !== i + 1) return `field ${i} has the same name as an earlier field`;
  }
  return at === source.length ? fields : 'unexpected bytes after the end of the map';
}

/** Splits an array of at most `itemsMax` items into views, or returns an error message. */
export function scanArray(raw: Raw, itemsMax: number): readonly Raw[] | string {
  const source = asBuffer(raw.bytes);
  const count = readItemCount(source, 0x90);
  if (typeof count === 'string') return count;
  if (count > itemsMax) return `the array has more than ${itemsMax} items`;
  const items: Raw[] = [];
  let at = headerBytes(source);
  for (let i = 0; i < count; i++) {
    const end = valueEnd(source, at);
    if (end < 0) return describeScanError(end);
    items.push(new Raw(source.subarray(at, end)));
    at = end;
  }
  return at === source.length ? items : 'unexpected bytes after the end of the array';
}

/** Decodes a msgpack string. Returns null for another type or for invalid UTF-8. */
export function readString(raw: Raw): string | null {
  const source = asBuffer(raw.bytes);
  const start = stringStart(source, 0);
  if (start < 0 || valueEnd(source, 0) !== source.length) return null;
  return decodeUtf8(source, start, source.length);
}

/** Returns a view of the content of a msgpack bin, or null for another type. */
export function readBytes(raw: Raw): Uint8Array | null {
  const { bytes } = raw;
  const tag = bytes[0] ?? 0;
  if (tag < 0xc4 || tag > 0xc6 || valueEnd(bytes, 0) !== bytes.length) return null;
  return bytes.subarray(1 + (1 << (tag - 0xc4)));
}

/** Decodes a non-negative safe integer from any msgpack integer or float, or returns null. */
export function readUint(raw: Raw): number | null {
  const { bytes } = raw;
  const tag = bytes[0] ?? 0xc1;
  if (tag < 0x80) return bytes.length === 1 ? tag : null;
  if (tag < 0xca || tag > 0xd3 || valueEnd(bytes, 0) !== bytes.length) return null;
  const value = numberAt(asBuffer(bytes), 0);
  // Adding 0 turns -0 into 0.
  return Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) + 0 : null;
}

/** Returns whether the value is an integer of 2^53 or more, which a number cannot hold exactly. */
export function isWideUint({ bytes }: Raw): boolean {
  const tag = bytes[0];
  if ((tag !== 0xcf && tag !== 0xd3) || bytes.length !== 9) return false;
  const value = numberAt(asBuffer(bytes), 0);
  return typeof value === 'bigint' && value > 0n;
}

export function readBoolean(raw: Raw): boolean | null {
  if (raw.bytes.length !== 1) return null;
  const tag = raw.bytes[0];
  return tag === 0xc3 ? true : tag === 0xc2 ? false : null;
}

/**
 * Returns whether the value is nil or msgpackr's `undefined`. Encoders write both for omitted
 * fields.
 */
export function isNil({ bytes }: Raw): boolean {
  if (bytes[0] !== 0xd4) return bytes.length === 1 && bytes[0] === 0xc0;
  return bytes.length === 3 && bytes[1] === 0 && bytes[2] === 0;
}

/**
 * Returns the item count of the array or map in `source`, or an error message. `fixTag` selects the
 * expected type: 0x90 (fixarray) or 0x80 (fixmap).
 */
function readItemCount(source: Buffer, fixTag: number): number | string {
  const tag = source[0];
  if (tag === undefined) return 'the input is empty';
  if (tag >> 4 === fixTag >> 4) return tag & 0x0f;
  const isExpectedType = tag >> 1 === (fixTag === 0x80 ? 0xde : 0xdc) >> 1;
  if (isExpectedType && source.length < headerBytes(source)) return describeScanError(TRUNCATED);
  if (isExpectedType) return tag & 1 ? u32(source, 1) : u16(source, 1);
  if (fixTag === 0x90) return 'not an array';
  // By default, msgpackr's Packr encodes objects in its own record format.
  const isRecord = tag === 0xd4 && source[1] === 0x72;
  return isRecord
    ? 'found a msgpackr record instead of a map (set useRecords: false)'
    : 'not a map';
}

function headerBytes(source: Buffer): number {
  const tag = source[0] as number;
  if (tag < 0xa0) return 1;
  return tag & 1 ? 5 : 3;
}
