import { crc32 } from 'node:zlib';

/**
 * Returns the CRC-32 of `bytes`, continuing from the checksum `seed`. Only this file may import
 * `zlib.crc32`, which returns 0 instead of the seed for an empty buffer that has no memory behind it.
 */
export function checksum(bytes: Uint8Array, seed = 0): number {
  return bytes.length === 0 ? seed : crc32(bytes, seed);
}

/** Returns the CRC-32 of a byte range. */
export function checksumRange(bytes: Uint8Array, start: number, end: number): number {
  return crc32(bytes.subarray(start, end));
}
