import { throwConfigError } from '../../util/config-errors.ts';
import { suggestion } from '../../util/suggest.ts';
import { readHeader } from '../msgpack/header.ts';
import { DEPTH_MAX, describeScanError, TOO_DEEP, valueEnd } from '../msgpack/walk.ts';
import {
  FORMATS,
  type Format,
  parseTime,
  splitFormat,
  writeExtension,
  writeFloat,
  writeFormat,
  writeHeader,
  writeInteger,
  writeTimestamp,
} from './formats.ts';

/**
 * Converts parsed typed JSON to msgpack (docs/commands.md, "Typed values").
 *
 * @param json a result of `readJson`.
 * @param path names the value in error messages.
 * @throws {ConfigError} with the path of a malformed tag and the form that it must have.
 */
export function fromTypedJson(json: unknown, path = 'value'): Buffer {
  const bytes = encode(json, { path, depth: 0 });
  return valueEnd(bytes, 0) === TOO_DEEP ? throwTooDeep(path) : bytes;
}

/**
 * The position of a value in the JSON input. `depth` counts the arrays, maps and tags around it.
 */
type Location = { readonly path: string; readonly depth: number };

/**
 * One msgpack level takes up to three `Location` levels: a format tag, `$map` and the map entry.
 */
const JSON_DEPTH_MAX = 3 * (DEPTH_MAX + 1);

function enter({ path, depth }: Location, step: string): Location {
  if (depth === JSON_DEPTH_MAX) throwTooDeep(`${path.slice(0, 40)}…`);
  return { path: path + step, depth: depth + 1 };
}

function throwTooDeep(path: string): never {
  return throwConfigError(`${path} is nested deeper than ${DEPTH_MAX} levels`);
}

function encode(json: unknown, location: Location): Buffer {
  if (json === null) return Buffer.of(0xc0);
  if (typeof json === 'boolean') return Buffer.of(json ? 0xc3 : 0xc2);
  if (typeof json === 'bigint') return writeInteger(json);
  if (typeof json === 'number') return encodeNumber(json);
  if (typeof json === 'string') return encodeString(json, location);
  if (Array.isArray(json)) {
    const items = json.map((item, i) => encode(item, enter(location, `[${i}]`)));
    return Buffer.concat([writeHeader('array', items.length), ...items]);
  }
  const entries = Object.entries(json as object);
  const taggedEntry = entries.find(([name]) => name.startsWith('$'));
  if (taggedEntry === undefined) return encodeMap(entries, location, (i) => `.${entries[i]?.[0]}`);
  if (entries.length === 1) return encodeTag(...taggedEntry, location);
  const tag = JSON.stringify(taggedEntry[0]);
  return throwConfigError(
    `${location.path}: the tag ${tag} must be the only key of its object. ${ESCAPE_HINT}`,
  );
}

const ESCAPE_HINT = 'Write a map with a key that starts with $ as {"$map": [[KEY, VALUE], …]}';

function encodeNumber(number: number): Buffer {
  const fits = Number.isInteger(number) && number >= -(2 ** 63) && number < 2 ** 64;
  return fits && !Object.is(number, -0) ? writeInteger(BigInt(number)) : writeFloat(64, number);
}

function encodeString(text: string, { path }: Location): Buffer {
  if (text.isWellFormed()) return withHeader('str', Buffer.from(text));
  return throwConfigError(
    `${path}: UTF-8 cannot encode an unpaired surrogate; use {"$str": BASE64}`,
  );
}

function withHeader(type: 'str' | 'bin', payload: Buffer): Buffer {
  return Buffer.concat([writeHeader(type, payload.length), payload]);
}

export type Pair = readonly [key: unknown, value: unknown];

function encodeMap(
  pairs: readonly Pair[],
  location: Location,
  pathSegment: (i: number) => string,
): Buffer {
  const items = pairs.flatMap((pair, i) =>
    pair.map((part) => encode(part, enter(location, pathSegment(i)))),
  );
  return Buffer.concat([writeHeader('map', pairs.length), ...items]);
}

type Tag = {
  /** Completes the sentence "TAG must be …". */
  readonly expected: string;
  /** Returns null if the content does not have the expected form. */
  readonly encode: (content: unknown, location: Location) => Buffer | null;
};

function encodeTag(name: string, content: unknown, location: Location): Buffer {
  const tag = TAGS.get(name);
  if (tag === undefined) {
    const hint = suggestion(name, [...TAGS.keys()], 'docs/commands.md lists the tags.');
    return throwConfigError(
      `${location.path}: unknown tag ${JSON.stringify(name)}; ${hint} ${ESCAPE_HINT}`,
    );
  }
  const bytes = tag.encode(content, enter(location, `.${name}`));
  if (bytes !== null) return bytes;
  return throwConfigError(
    `${location.path}: ${name} must be ${tag.expected}, found ${describe(content)}`,
  );
}

function describe(content: unknown): string {
  const json = JSON.stringify(content, (_, part) => (typeof part === 'bigint' ? `${part}` : part));
  return json.length > 60 ? `${json.slice(0, 60)}…` : json;
}

/** Node.js skips invalid characters in base64, so the result is verified by encoding it again. */
function decodeBase64(content: unknown): Buffer | null {
  if (typeof content !== 'string') return null;
  const bytes = Buffer.from(content, 'base64');
  const padded = content.padEnd(Math.ceil(content.length / 4) * 4, '=');
  return bytes.toString('base64') === padded ? bytes : null;
}

function isPair(content: unknown): content is Pair {
  return Array.isArray(content) && content.length === 2;
}

function base64Tag(convert: (bytes: Buffer, location: Location) => Buffer): Tag {
  return {
    expected: 'a base64 string',
    encode(content, location) {
      const bytes = decodeBase64(content);
      return bytes && convert(bytes, location);
    },
  };
}

function validateMsgpack(bytes: Buffer, { path }: Location): Buffer {
  const end = valueEnd(bytes, 0);
  if (end === bytes.length) return bytes;
  const reason = end < 0 ? describeScanError(end) : 'unexpected bytes after the end of the value';
  return throwConfigError(`${path} must hold exactly one msgpack value: ${reason}`);
}

const MAP_TAG: Tag = {
  expected: 'an array of [KEY, VALUE] pairs',
  encode(content, location) {
    const isValid = Array.isArray(content) && content.every(isPair);
    return isValid ? encodeMap(content, location, (i) => `[${i}]`) : null;
  },
};

const EXTENSION_TAG: Tag = {
  expected: '[TYPE, BASE64] with a type from -128 to 127',
  encode(content) {
    const [type, base64] = isPair(content) ? content : [];
    const payload = decodeBase64(base64);
    const isValidType = typeof type === 'number' && (type << 24) >> 24 === type;
    return isValidType && payload ? writeExtension(type, payload) : null;
  },
};

/** @param widths the formats to try, in order. */
function timestampTag(widths: readonly number[], range = ''): Tag {
  return {
    expected: `a time${range} such as "2030-01-31T12:00:00.123456789Z"`,
    encode(content) {
      const time = typeof content === 'string' ? parseTime(content) : null;
      return time && (widths.map((bits) => writeTimestamp(bits, ...time)).find(Boolean) ?? null);
    },
  };
}

function integerTag(format: Format): Tag {
  const [family, bits] = splitFormat(format);
  const min = family === 'int' ? -(1n << BigInt(bits - 1)) : 0n;
  return {
    expected: `an integer from ${min} to ${min + (1n << BigInt(bits)) - 1n}`,
    encode(content) {
      const isDigits = typeof content === 'string' && /^-?\d{1,20}$/.test(content);
      const isInteger = isDigits || typeof content === 'bigint' || Number.isInteger(content);
      return isInteger ? writeFormat(format, BigInt(content as string | number | bigint)) : null;
    },
  };
}

function floatTag(bits: number): Tag {
  return {
    expected: `a number in the range of ${bits}-bit floats, "NaN", "Infinity" or "-Infinity"`,
    encode(content) {
      if (typeof content === 'object') return null;
      const text = String(content);
      if (/^(?:NaN|-?Infinity)$/.test(text)) return writeFloat(bits, Number(text));
      if (!/^-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(text)) return null;
      const number = bits === 32 ? Math.fround(Number(content)) : Number(content);
      return Number.isFinite(number) ? writeFloat(bits, number) : null;
    },
  };
}

/** A tag such as `$map16`, which replaces the header of the value inside it. */
function headerTag(format: Format): Tag {
  const [family, bits] = splitFormat(format);
  return {
    expected: `a value of type ${family} with a length of at most ${2 ** bits - 1}`,
    encode(content, location) {
      const bytes = encode(content, location);
      const { type, start, length } = readHeader(bytes, 0);
      const header = type === family ? writeFormat(format, BigInt(length)) : null;
      return header && Buffer.concat([header, bytes.subarray(type === 'ext' ? start - 1 : start)]);
    },
  };
}

function formatTag(format: Format): Tag {
  const [family, bits] = splitFormat(format);
  if (family === 'float') return floatTag(bits);
  return family.endsWith('int') ? integerTag(format) : headerTag(format);
}

const TAGS: ReadonlyMap<string, Tag> = new Map([
  ['$bytes', base64Tag((bytes) => withHeader('bin', bytes))],
  ['$str', base64Tag((bytes) => withHeader('str', bytes))],
  ['$map', MAP_TAG],
  ['$ext', EXTENSION_TAG],
  ['$timestamp', timestampTag([32, 64, 96])],
  ['$timestamp64', timestampTag([64], ' from 1970 to 2514')],
  ['$timestamp96', timestampTag([96])],
  ['$msgpack', base64Tag(validateMsgpack)],
  ...Object.keys(FORMATS).map((format) => [`$${format}`, formatTag(format as Format)] as const),
]);
