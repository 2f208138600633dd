import type { Raw } from './raw.ts';
import { Span } from './span.ts';
import {
  DEPTH_MAX,
  decodeName,
  describeScanError,
  lengthAt,
  NOT_A_STRING,
  stringStart,
  TRUNCATED,
  valueEnd,
} from './walk.ts';

/**
 * A msgpack scanner for untrusted input. It finds the boundaries of values without decoding nested
 * ones. It never throws, never recurses, and never allocates according to a declared length.
 */

/** The maximum number of fields in a map. Valid requests have fewer than half. */
const FIELDS_MAX = 64;
export const NAME_BYTES_MAX = 64;

/** An entry of a map. A short list of these is much cheaper to build than a `Map`. */
export type Field = { readonly name: string; readonly value: Span };

/** Splits a map with string keys into its fields, or returns an error message. */
export function scanFields(map: Span, depthMax = DEPTH_MAX): Field[] | string {
  const { source, end: limit } = map;
  const count = readItemCount(map, 0x80);
  if (typeof count === 'string') return count;
  if (count > FIELDS_MAX) return `the map has more than ${FIELDS_MAX} fields`;
  const fields: Field[] = [];
  let at = map.start + headerBytes(map.tag);
  for (let i = 0; i < count; i++) {
    const start = at < limit ? stringStart(source, at) : TRUNCATED;
    if (start === NOT_A_STRING) return `the name of field ${i} is not a string`;
    const end = valueEnd(source, at, DEPTH_MAX, limit);
    if (end < 0) return describeScanError(end);
    if (end - start > NAME_BYTES_MAX) {
      return `the name of field ${i} is longer than ${NAME_BYTES_MAX} bytes`;
    }
    const name = decodeName(source, start, end);
    if (name === null) return `the name of field ${i} is not UTF-8`;
    at = valueEnd(source, end, depthMax, limit);
    if (at < 0) return describeScanError(at);
    if (findField(fields, name)) return `field ${i} has the same name as an earlier field`;
    fields.push({ name, value: new Span(source, end, at) });
  }
  return at === limit ? fields : 'unexpected bytes after the end of the map';
}

export function findField(fields: readonly Field[], name: string): Span | undefined {
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as Field;
    if (field.name === name) return field.value;
  }
  return undefined;
}

export function readUintField(fields: readonly Field[], name: string): number | null {
  return findField(fields, name)?.readUint() ?? null;
}

/** Like `scanFields`, but returns views of the values by name. */
export function scanMap(bytes: Uint8Array, depthMax = DEPTH_MAX): Map<string, Raw> | string {
  const fields = scanFields(Span.of(bytes), depthMax);
  if (typeof fields === 'string') return fields;
  return new Map(fields.map(({ name, value }) => [name, value.toRaw()]));
}

/** Splits an array of at most `itemsMax` items, or returns an error message. */
export function scanArray(array: Span, itemsMax: number): readonly Span[] | string {
  const { source, end: limit } = array;
  const count = readItemCount(array, 0x90);
  if (typeof count === 'string') return count;
  if (count > itemsMax) return `the array has more than ${itemsMax} items`;
  const items: Span[] = [];
  let at = array.start + headerBytes(array.tag);
  for (let i = 0; i < count; i++) {
    const end = valueEnd(source, at, DEPTH_MAX, limit);
    if (end < 0) return describeScanError(end);
    items.push(new Span(source, at, end));
    at = end;
  }
  return at === limit ? items : 'unexpected bytes after the end of the array';
}

/** Decodes a msgpack string. Returns null for another type or for invalid UTF-8. */
export function readString({ bytes }: Raw): string | null {
  return Span.of(bytes).readString();
}

/** Decodes a non-negative safe integer from any msgpack integer or float, or returns null. */
export function readUint({ bytes }: Raw): number | null {
  return Span.of(bytes).readUint();
}

/** See `Span.isNil`. */
export function isNil({ bytes }: Raw): boolean {
  return Span.of(bytes).isNil;
}

/**
 * Returns the item count of an array or map, or an error message. `fixTag` selects the expected
 * type: 0x90 (fixarray) or 0x80 (fixmap).
 */
function readItemCount({ source, start, length, tag }: Span, fixTag: number): number | string {
  if (length === 0) return 'the input is empty';
  if (tag >> 4 === fixTag >> 4) return tag & 0x0f;
  const isExpectedType = tag >> 1 === (fixTag === 0x80 ? 0xde : 0xdc) >> 1;
  if (isExpectedType && length < headerBytes(tag)) return describeScanError(TRUNCATED);
  if (isExpectedType) return lengthAt(source, start + 1, headerBytes(tag) - 1);
  if (fixTag === 0x90) return 'not an array';
  // By default, msgpackr's Packr encodes objects in its own record format.
  const isRecord = tag === 0xd4 && source[start + 1] === 0x72;
  return isRecord
    ? 'found a msgpackr record instead of a map (set useRecords: false)'
    : 'not a map';
}

function headerBytes(tag: number): number {
  if (tag < 0xa0) return 1;
  return tag & 1 ? 5 : 3;
}
