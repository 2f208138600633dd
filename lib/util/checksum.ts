import { ViewCache } from './view-cache.ts';

/** Returns the CRC-32 of `bytes`, continuing from the checksum `seed`. */
export function checksum(bytes: Uint8Array, seed = 0): number {
  return bytes.length > LOOP_BYTES_MAX
    ? loadZlib().crc32(bytes, seed)
    : sumInLoop(bytes, 0, bytes.length, seed);
}

/** Up to this length, which covers most keys, a loop is faster than a view and a native call. */
const LOOP_BYTES_MAX = 48;
const VIEWS = new ViewCache();

/** Returns the CRC-32 of a byte range, which ends with `bytes` at the latest. */
export function checksumRange(bytes: Uint8Array, start: number, end: number): number {
  const last = Math.min(end, bytes.length);
  if (last - start > LOOP_BYTES_MAX) return loadZlib().crc32(VIEWS.get(bytes, start, last));
  return sumInLoop(bytes, start, last, 0);
}

function sumInLoop(bytes: Uint8Array, start: number, end: number, seed: number): number {
  let sum = ~seed;
  for (let at = start; at < end; at += 1)
    sum = (sum >>> 8) ^ (BYTE_REMAINDERS[(sum ^ (bytes[at] as number)) & 0xff] as number);
  return ~sum >>> 0;
}

/**
 * Returns the CRC-32 of two byte sequences in a row, given the CRC-32 of each. It takes about as long
 * as computing the checksum of a few kilobytes. This is zlib's `crc32_combine`, which Node.js lacks.
 */
export function combineChecksums(first: number, second: number, secondBytes: number): number {
  let shifted = first;
  // Appending n bytes multiplies the checksum by x^(8n), which is built by repeated squaring.
  for (let rest = secondBytes, power = X_TO_THE_8; rest > 0; rest >>>= 1) {
    if (rest & 1) shifted = multiply(shifted, power);
    power = multiply(power, power);
  }
  return (shifted ^ second) >>> 0;
}

/** In these polynomials, the highest bit is the coefficient of x^0. */
const POLYNOMIAL = 0xedb8_8320 | 0;
const X_TO_THE_8 = 0x0080_0000;
const BYTE_REMAINDERS = Int32Array.from({ length: 256 }, (_, byte) => multiply(X_TO_THE_8, byte));

/** Multiplies two polynomials modulo that of CRC-32. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let rest = a | 0, term = b | 0; rest !== 0; rest <<= 1) {
    product ^= term & (rest >> 31);
    term = (term >>> 1) ^ (POLYNOMIAL & -(term & 1));
  }
  return product;
}

let zlib: typeof import('node:zlib') | undefined;

/** A command that handles only short values starts faster without this module. */
function loadZlib(): NonNullable<typeof zlib> {
  zlib ??= process.getBuiltinModule('node:zlib');
  return zlib;
}
