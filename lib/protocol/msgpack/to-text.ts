import { randomUUID } from 'node:crypto';
import { printable } from '../../util/characters.ts';
import { StoredValue } from '../client/stored-value.ts';
import { toTypedJson } from '../typed-json/print.ts';
import { Raw } from './raw.ts';

/**
 * A value as JSON on one line. What JSON lacks is a string of digits, `"NaN"`, `"-Infinity"`, `{"$bytes": BASE64}`,
 * `{"$map": PAIRS}` or `{"$msgpack": BASE64}`. A `StoredValue` is written as typed JSON, which is lossless.
 */
export function toJson(value: unknown): string {
  return printable(JSON.stringify(value, replace) ?? 'null');
}

/** The same for people: a number is written as such, whatever it is. */
export function toText(value: unknown): string {
  let isMarked = false;
  const json = JSON.stringify(value, function (this: unknown, name, part) {
    const text = Object.is(part, -0) ? '-0' : replace.call(this, name, part);
    if (text === part || typeof part === 'object') return text;
    isMarked = true;
    return NUMBER_MARKER + text;
  });
  const unmarked = isMarked ? json.replace(MARKED_NUMBERS, '$1') : json;
  return printable(unmarked ?? 'null');
}

/** Numbers that JSON lacks stand in strings that nobody else can have written. */
const NUMBER_MARKER = `number ${randomUUID()} `;
const MARKED_NUMBERS = new RegExp(`"${NUMBER_MARKER}([-\\w]+)"`, 'g');

function replace(this: unknown, name: string, value: unknown): unknown {
  // Buffer and Date turn into something else before they get here
  const original = (this as Record<string, unknown>)[name];
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value)))
    return `${value}`;
  if (original instanceof Uint8Array) return { $bytes: base64(original) };
  if (original instanceof Map) return { $map: [...original] };
  if (original instanceof StoredValue) return toTypedJson(original.bytes);
  if (original instanceof Raw) return { $msgpack: base64(original.bytes) };
  return value;
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');
}
