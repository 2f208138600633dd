import { NANOSECONDS_PER_SECOND } from '../msgpack/timestamp.ts';

/**
 * Writers for specific msgpack formats. Typed JSON reproduces a value byte for byte, and a general
 * encoder does not let the caller choose among equivalent formats.
 */

type SizedType = 'str' | 'bin' | 'array' | 'map' | 'ext';

/** The first byte of each format, by its name in the msgpack specification. */
// biome-ignore format: one line per family
export const FORMATS = {
  bin8: 0xc4, bin16: 0xc5, bin32: 0xc6,
  ext8: 0xc7, ext16: 0xc8, ext32: 0xc9,
  float32: 0xca, float64: 0xcb,
  uint8: 0xcc, uint16: 0xcd, uint32: 0xce, uint64: 0xcf,
  int8: 0xd0, int16: 0xd1, int32: 0xd2, int64: 0xd3,
  str8: 0xd9, str16: 0xda, str32: 0xdb,
  array16: 0xdc, array32: 0xdd,
  map16: 0xde, map32: 0xdf,
} as const;

export type Format = keyof typeof FORMATS;

const WIDTHS = [8, 16, 32, 64] as const;

/** Splits a name such as `uint16` into its family and its width in bits. */
export function splitFormat(format: string): readonly [family: string, bits: number] {
  const at = format.search(/\d/);
  return [format.slice(0, at), Number(format.slice(at))];
}

/**
 * Writes the format's first byte and then `number` (a value or a length). Returns null if `number`
 * does not fit in the format.
 */
export function writeFormat(format: Format, number: bigint): Buffer | null {
  const [family, bits] = splitFormat(format);
  const truncated = family === 'int' ? BigInt.asIntN(bits, number) : BigInt.asUintN(bits, number);
  if (truncated !== number) return null;
  const bytes = Buffer.allocUnsafe(9);
  bytes.writeBigUInt64BE(BigInt.asUintN(64, number), 1);
  bytes[8 - bits / 8] = FORMATS[format];
  return bytes.subarray(8 - bits / 8);
}

function writeShortest(family: string, number: bigint): Buffer {
  for (const bits of WIDTHS) {
    const format = `${family}${bits}`;
    const bytes = format in FORMATS ? writeFormat(format as Format, number) : null;
    if (bytes !== null) return bytes;
  }
  throw new RangeError(`${number} does not fit in any ${family} format`);
}

/** Writes an integer from -2^63 to 2^64 - 1 in its shortest format. */
export function writeInteger(integer: bigint): Buffer {
  if (integer >= -32n && integer < 128n) return Buffer.of(Number(integer) & 0xff);
  if (integer < 0n || integer > 0xffff_ffffn)
    return writeShortest(integer < 0n ? 'int' : 'uint', integer);
  // Every node writes a counter for each increment, and trying the formats by name is slow.
  const value = Number(integer);
  const log2Bytes = value < 0x100 ? 0 : value < 0x1_0000 ? 1 : 2;
  const bytes = Buffer.allocUnsafe(1 + (1 << log2Bytes));
  bytes[0] = FORMATS.uint8 + log2Bytes;
  bytes.writeUIntBE(value, 1, 1 << log2Bytes);
  return bytes;
}

export function writeFloat(bits: number, number: number): Buffer {
  const bytes = Buffer.alloc(1 + bits / 8, bits === 32 ? FORMATS.float32 : FORMATS.float64);
  // A NaN in JavaScript can carry any payload, so the standard one is written explicitly.
  if (Number.isNaN(number)) bytes.write(bits === 32 ? '7fc00000' : '7ff8000000000000', 1, 'hex');
  else if (bits === 32) bytes.writeFloatBE(number, 1);
  else bytes.writeDoubleBE(number, 1);
  return bytes;
}

/** Writes the shortest header for a length. An extension's header excludes its type byte. */
export function writeHeader(type: SizedType, length: number): Buffer {
  if (type === 'str' && length < 32) return Buffer.of(0xa0 + length);
  if (type === 'array' && length < 16) return Buffer.of(0x90 + length);
  if (type === 'map' && length < 16) return Buffer.of(0x80 + length);
  const fixextIndex = type === 'ext' ? [1, 2, 4, 8, 16].indexOf(length) : -1;
  return fixextIndex < 0 ? writeShortest(type, BigInt(length)) : Buffer.of(0xd4 + fixextIndex);
}

export function writeExtension(type: number, payload: Uint8Array): Buffer {
  return Buffer.concat([writeHeader('ext', payload.length), Buffer.of(type & 0xff), payload]);
}

/** Writes a timestamp in the format of 32, 64 or 96 bits, or returns null if it does not fit. */
export function writeTimestamp(bits: number, seconds: bigint, nanos: bigint): Buffer | null {
  const payload = Buffer.alloc(bits / 8);
  if (bits === 96) {
    payload.writeUInt32BE(Number(nanos));
    payload.writeBigInt64BE(seconds, 4);
  } else if (bits === 64 && seconds >> 34n === 0n) {
    payload.writeBigUInt64BE((nanos << 34n) | seconds);
  } else if (bits === 32 && seconds >> 32n === 0n && nanos === 0n) {
    payload.writeUInt32BE(Number(seconds));
  } else return null;
  return writeExtension(-1, payload);
}

/** Formats nanoseconds since 1970 as ISO 8601, or returns null outside the range of `Date`. */
export function formatTime(time: bigint): string | null {
  const nanos = ((time % NANOSECONDS_PER_SECOND) + NANOSECONDS_PER_SECOND) % NANOSECONDS_PER_SECOND;
  const date = new Date(Number((time - nanos) / 1_000_000n));
  if (Number.isNaN(date.getTime())) return null;
  const fraction = `.${`${nanos}`.padStart(9, '0')}`.replace(/\.0{9}$|(?:000){1,2}$/, '');
  return `${date.toISOString().slice(0, -'.000Z'.length)}${fraction}Z`;
}

const ISO_TIME =
  /^((?:\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;

/** Parses an ISO 8601 time with up to nine decimals, or returns null. */
export function parseTime(text: string): readonly [seconds: bigint, nanos: bigint] | null {
  const [, local, fraction = '', zone] = ISO_TIME.exec(text) ?? [];
  const ms = Date.parse(`${local}${zone}`);
  // Date.parse rolls a day such as February 30 over into the next month.
  if (Number.isNaN(ms) || new Date(`${local}Z`).toJSON() !== `${local}.000Z`) return null;
  return [BigInt(ms / 1000), BigInt(fraction.padEnd(9, '0'))];
}
