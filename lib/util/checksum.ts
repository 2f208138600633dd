import { crc32 } from 'node:zlib';

/**
 * Returns the CRC-32 of `bytes`, continuing from the checksum `seed`. Only this file may import
 * `zlib.crc32`, which returns 0 instead of the seed for an empty buffer that has no memory behind it.
 */
export function checksum(bytes: Uint8Array, seed = 0): number {
  return bytes.length === 0 ? seed : crc32(bytes, seed);
}

/** Up to this length, JavaScript is faster than zlib, which costs a subarray and a native call. */
const SHORT_BYTES = 256;

/**
 * Returns the CRC-32 of a byte range, using slicing-by-8 for short ranges. The loop is unrolled
 * because a call per byte would cost more than the checksum.
 */
export function checksumRange(bytes: Uint8Array, start: number, end: number): number {
  if (end - start > SHORT_BYTES) return crc32(bytes.subarray(start, end));
  let crc = -1;
  let offset = start;
  for (const last = end - 8; offset <= last; offset += 8) {
    crc ^= (bytes[offset] as number) | ((bytes[offset + 1] as number) << 8);
    crc ^= ((bytes[offset + 2] as number) << 16) | ((bytes[offset + 3] as number) << 24);
    const bytes01 = (T7[crc & 0xff] as number) ^ (T6[(crc >>> 8) & 0xff] as number);
    const bytes23 = (T5[(crc >>> 16) & 0xff] as number) ^ (T4[crc >>> 24] as number);
    const bytes45 =
      (T3[bytes[offset + 4] as number] as number) ^ (T2[bytes[offset + 5] as number] as number);
    const bytes67 =
      (T1[bytes[offset + 6] as number] as number) ^ (T0[bytes[offset + 7] as number] as number);
    crc = bytes01 ^ bytes23 ^ bytes45 ^ bytes67;
  }
  for (; offset < end; offset += 1) {
    crc = (crc >>> 8) ^ (T0[(crc ^ (bytes[offset] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

/**
 * Builds the lookup table for a byte that is followed by `bytesAfter` more bytes in its group of eight.
 */
function createTable(bytesAfter: number): Int32Array {
  return Int32Array.from({ length: 256 }, (_, value) => {
    let crc = value;
    for (let bit = 8 * (bytesAfter + 1); bit > 0; bit -= 1) {
      crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0xedb8_8320 : crc >>> 1;
    }
    return crc;
  });
}

const T0 = createTable(0);
const T1 = createTable(1);
const T2 = createTable(2);
const T3 = createTable(3);
const T4 = createTable(4);
const T5 = createTable(5);
const T6 = createTable(6);
const T7 = createTable(7);
