import { randomUUID } from 'node:crypto';
import { printable } from '../../util/characters.ts';
import { StoredValue } from '../client/stored-value.ts';
import { toTypedJson } from '../typed-json/print.ts';
import { isObject } from './decode.ts';
import { Raw } from './raw.ts';
import { exactTime } from './timestamp.ts';

/**
 * Formats a value as one line of JSON. Types that JSON lacks become a string of digits, `"NaN"`,
 * `"-Infinity"`, `{"$bytes": BASE64}`, `{"$map": PAIRS}` or `{"$msgpack": BASE64}`. A `StoredValue`
 * is written as typed JSON, which is lossless.
 */
export function toJson(value: unknown): string {
  return printable(JSON.stringify(value, isPlainJson(value) ? undefined : jsonReplacer) ?? 'null');
}

/** Formats a value for display. It is like `toJson`, but never puts a number in quotes. */
export function toText(value: unknown): string {
  if (isPlainJson(value)) return printable(JSON.stringify(value));
  let hasMarkedNumber = false;
  const json = JSON.stringify(value, function (this: unknown, name, part) {
    const text = Object.is(part, -0) ? '-0' : jsonReplacer.call(this, name, part);
    if (text === part || typeof part === 'object' || JSON.isRawJSON(text)) return text;
    hasMarkedNumber = true;
    return NUMBER_MARKER + text;
  });
  const unmarked = hasMarkedNumber ? json.replace(MARKED_NUMBERS, '$1') : json;
  return printable(unmarked ?? 'null');
}

/** Deeper values take the slow path, which also reports a cycle. */
const PLAIN_DEPTH_MAX = 64;

/** Returns whether `JSON.stringify` writes a value exactly. It is several times faster without a replacer. */
export function isPlainJson(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Math.abs(value) < 2 ** 53 && !Object.is(value, -0);
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  const parts = Array.isArray(value) ? value : isObject(value) && Object.values(value);
  if (!parts || depth === PLAIN_DEPTH_MAX) return false;
  for (const part of parts) if (!isPlainJson(part, depth + 1)) return false;
  return true;
}

/** Formats a finite number so that a reader in any language gets the same one. */
export function formatNumber(value: number): string {
  if (Object.is(value, -0)) return '-0.0';
  const text = `${value}`;
  if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return text;
  // Without an exponent, the rounded digits of a large float would be read as another integer.
  return text.includes('e') || text === `${BigInt(value)}` ? text : value.toExponential();
}

/** Includes the nanoseconds that a client in another language has written. */
function formatDate(date: Date): string {
  const finer = `${exactTime(date).nanoseconds % 1e6}`.padStart(6, '0').replace(/(?:000)+$/, '');
  return date.toISOString().replace('Z', `${finer}Z`);
}

/**
 * Marks the numbers that JSON cannot represent, so that `toText` can remove their quotes. The UUID
 * keeps user data from matching the marker.
 */
const NUMBER_MARKER = `number ${randomUUID()} `;
const MARKED_NUMBERS = new RegExp(`"${NUMBER_MARKER}([-\\w]+)"`, 'g');

function jsonReplacer(this: unknown, name: string, value: unknown): unknown {
  // JSON.stringify has already called `toJSON` on a Buffer or Date, so fetch the original.
  const original = (this as Record<string, unknown>)[name];
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
    return `${value}`;
  if (typeof value === 'number' && (Object.is(value, -0) || Math.abs(value) >= 2 ** 53))
    return JSON.rawJSON(formatNumber(value));
  if (original instanceof Date && value !== null) return formatDate(original);
  if (original instanceof Uint8Array) return { $bytes: original.toBase64() };
  if (original instanceof Map) return { $map: [...original] };
  if (original instanceof StoredValue) return toTypedJson(original.bytes);
  if (original instanceof Raw) return { $msgpack: original.bytes.toBase64() };
  return value;
}
