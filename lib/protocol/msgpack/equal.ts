import { isCanonicallyEqual } from './canonical-order.ts';
import { isObject, unpack } from './decode.ts';
import { readHeader } from './header.ts';
import { Raw } from './raw.ts';
import { readTimestamp } from './timestamp.ts';
import { asBuffer } from './walk.ts';

/** Larger values are compared byte by byte, because decoding them would take too long. */
export const COMPARED_BYTES_MAX = 64 * 1024;

/**
 * The sets of comparison rules. Each set extends the previous one:
 *
 * - `basic`: numbers compare by value. Entry order is ignored in maps whose keys are all strings.
 * - `timestamps` (cluster version 3): timestamps compare by instant, in their three standard formats.
 * - `canonical` (cluster version 4): entry order is ignored in all maps. The header width of a
 *   timestamp, or of a string that is not UTF-8, does not matter.
 *
 * `cas` and `txn` use these rules when they are applied, so a set must never change: a node that
 * replays an old entry has to reach the result that the entry had originally.
 */
export type Equality = 'basic' | 'timestamps' | 'canonical';

/**
 * Returns whether two msgpack values are equal, regardless of their encoding. A string is not equal
 * to bytes, and true is not 1. Extensions other than timestamps compare byte by byte. If a map
 * repeats a key, the last entry counts. Never throws.
 */
export function sameValue(a: Raw, b: Raw, equality: Equality = 'basic'): boolean {
  if (Buffer.compare(a.bytes, b.bytes) === 0) return true;
  if (Math.max(a.bytes.length, b.bytes.length) > COMPARED_BYTES_MAX) return false;
  if (equality === 'canonical') return isCanonicallyEqual(a.bytes, b.bytes);
  const left = unpack(a.bytes, false);
  const right = unpack(b.bytes, false);
  if (typeof left === 'string' || typeof right === 'string') return false;
  comparesTimestamps = equality === 'timestamps';
  return isSame(left.value, right.value);
}

/** Set by `sameValue` for the comparison in progress, which is synchronous. */
let comparesTimestamps = false;

function isSame(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a === 'number' || typeof a === 'bigint') return isSameNumber(a, b);
  if (a === null || b === null || typeof a !== 'object' || typeof b !== 'object') return false;
  if (a instanceof Uint8Array) return b instanceof Uint8Array && Buffer.compare(a, b) === 0;
  if (a instanceof Raw) return b instanceof Raw && isSameRaw(a, b);
  if (Array.isArray(a)) return Array.isArray(b) && isSameList(a, b);
  if (a instanceof Map) return b instanceof Map && isSameList([...a], [...b]);
  return isObject(a) && isObject(b) && isSameObject(a, b);
}

function isSameRaw(a: Raw, b: Raw): boolean {
  if (Buffer.compare(a.bytes, b.bytes) === 0) return true;
  const time = comparesTimestamps ? readNanoseconds(a) : null;
  return time !== null && time === readNanoseconds(b);
}

/** Returns the nanoseconds since 1970 of a timestamp in its shortest header, and otherwise null. */
function readNanoseconds({ bytes }: Raw): bigint | null {
  const header = readHeader(bytes, 0);
  const isShortest = header.start === (header.length === 12 ? 3 : 2);
  return header.type === 'ext' && isShortest ? readTimestamp(asBuffer(bytes), header) : null;
}

/** Compares numbers by value. A bigint may equal a float that is outside the safe integer range. */
function isSameNumber(a: number | bigint, b: unknown): boolean {
  if (typeof b !== 'number' && typeof b !== 'bigint') return false;
  // biome-ignore lint/suspicious/noDoubleEquals: `==` compares a bigint and a number exactly
  return a == b || (Number.isNaN(a) && Number.isNaN(b));
}

function isSameList(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((item, i) => isSame(item, b[i]));
}

function isSameObject(a: Record<string, unknown>, b: Record<string, unknown>): boolean {
  const names = Object.keys(a);
  if (names.length !== Object.keys(b).length) return false;
  return names.every((name) => Object.hasOwn(b, name) && isSame(a[name], b[name]));
}
