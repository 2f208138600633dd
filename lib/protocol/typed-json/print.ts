import { type Header, readHeader } from '../msgpack/header.ts';
import { readTimestamp } from '../msgpack/timestamp.ts';
import { asBuffer, decodeUtf8, numberAt, valueEnd } from '../msgpack/walk.ts';
import { FORMATS, formatTime, writeFloat, writeHeader, writeInteger } from './formats.ts';
import { fromTypedJson, type Pair } from './parse.ts';

/**
 * Converts one valid msgpack value to typed JSON (docs/commands.md, "Typed values"), from which
 * `fromTypedJson` produces the same bytes.
 *
 * The result contains only numbers that survive a JSON tool that uses doubles, such as jq.
 */
export function toTypedJson(bytes: Uint8Array): unknown {
  return convertNext({ source: asBuffer(bytes), at: 0 }, 0);
}

type Cursor = { readonly source: Buffer; at: number };

const TAGS_BY_BYTE: ReadonlyMap<number | undefined, string> = new Map(
  Object.entries(FORMATS).map(([format, byte]) => [byte, `$${format}`]),
);

/**
 * Values nested deeper than this are printed as `$msgpack`. One msgpack level takes up to four JSON
 * levels, and JSON parsers, including `readJson`, limit the depth.
 */
const PRINTED_DEPTH_MAX = 50;

function convertNext(cursor: Cursor, depth: number): unknown {
  const { source, at } = cursor;
  if (depth > PRINTED_DEPTH_MAX) {
    cursor.at = valueEnd(source, at);
    return { $msgpack: source.toString('base64', at, cursor.at) };
  }
  const header = readHeader(source, at);
  const { type, start, length } = header;
  cursor.at = start;
  if (type !== 'array' && type !== 'map') {
    cursor.at += length;
    return convertScalar(source.subarray(at, cursor.at), { type, start: start - at, length });
  }
  const next = (): unknown => convertNext(cursor, depth + 1);
  const items: unknown[] = [];
  for (let i = 0; i < length; i++) {
    items.push(type === 'array' ? next() : [next(), next()]);
  }
  const json = type === 'array' ? items : convertMap(items as Pair[]);
  return withFormat(json, source[at], writeHeader(type, length));
}

/**
 * Wraps `json` in the tag of the format whose first byte is `byte`. The tag is omitted if
 * `shortest`, the default encoding of the value, has the same format.
 */
function withFormat(json: unknown, byte: number | undefined, shortest: Buffer | null): unknown {
  return byte === shortest?.[0] ? json : { [TAGS_BY_BYTE.get(byte) as string]: json };
}

function convertMap(pairs: readonly Pair[]): unknown {
  if (pairs.every(([key]) => typeof key === 'string' && !key.startsWith('$'))) {
    const object = Object.fromEntries(pairs as readonly (readonly [string, unknown])[]);
    // An object drops repeated keys and moves keys such as "1" to the front.
    const keys = Object.keys(object);
    if (pairs.every(([key], i) => key === keys[i])) return object;
  }
  return { $map: pairs };
}

function convertScalar(bytes: Buffer, header: Header): unknown {
  const { type, start, length } = header;
  if (type === 'int') return convertInteger(bytes);
  if (type === 'float') return convertFloat(bytes, length * 8);
  if (type === 'ext') return convertTimestamp(bytes, header) ?? convertExtension(bytes, header);
  if (type !== 'str' && type !== 'bin') return type === 'nil' ? null : bytes[0] === 0xc3;
  const text = type === 'str' ? decodeUtf8(bytes, start, bytes.length) : null;
  const json = text ?? { [type === 'str' ? '$str' : '$bytes']: bytes.toString('base64', start) };
  return withFormat(json, bytes[0], writeHeader(type, length));
}

function convertInteger(bytes: Buffer): unknown {
  const integer = numberAt(bytes, 0);
  if (bytes.length === 1) return integer;
  if (typeof integer === 'bigint') return withFormat(`${integer}`, bytes[0], null);
  return withFormat(integer, bytes[0], writeInteger(BigInt(integer)));
}

function convertFloat(bytes: Buffer, bits: number): unknown {
  const number = numberAt(bytes, 0) as number;
  // Only a NaN with an unusual payload fails this check.
  if (!writeFloat(bits, number).equals(bytes)) return { $msgpack: bytes.toString('base64') };
  if (bits === 64 && Number.isFinite(number) && !Number.isInteger(number)) return number;
  if (Object.is(number, -0)) return { [`$float${bits}`]: '-0' };
  // Without quotes, a JSON reader would parse the rounded digits of a large float as an integer.
  return { [`$float${bits}`]: Math.abs(number) < 2 ** 53 ? number : number.toExponential() };
}

/** Returns null unless a timestamp tag reproduces the bytes. */
function convertTimestamp(bytes: Buffer, header: Header): unknown {
  const time = readTimestamp(bytes, header);
  const text = time === null ? null : formatTime(time);
  if (text === null) return null;
  const shortest = fromTypedJson({ $timestamp: text });
  if (shortest.equals(bytes)) return { $timestamp: text };
  if (readHeader(shortest, 0).length >= header.length) return null;
  const wider = { [`$timestamp${header.length * 8}`]: text };
  return fromTypedJson(wider).equals(bytes) ? wider : null;
}

function convertExtension(bytes: Buffer, { start, length }: Header): unknown {
  const json = { $ext: [bytes.readInt8(start - 1), bytes.toString('base64', start)] };
  return withFormat(json, bytes[0], writeHeader('ext', length));
}
