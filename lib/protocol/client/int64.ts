import type { Raw } from '../msgpack/raw.ts';
import { asBuffer, numberAt } from '../msgpack/walk.ts';

/** The range of a counter (`increment`), which is a signed 64-bit integer. */
export const INT64_MIN = -(2n ** 63n);
export const INT64_MAX = 2n ** 63n - 1n;

export function isInt64(value: bigint): boolean {
  return value >= INT64_MIN && value <= INT64_MAX;
}

/**
 * Decodes any msgpack integer, or a float that is a safe integer, because many encoders write large
 * integers that way. Returns null for anything else. A larger float may already have been rounded.
 */
export function readInteger({ bytes }: Raw): bigint | null {
  const tag = bytes[0] ?? 0xc1;
  const isNumber = tag < 0x80 || tag >= 0xe0 || (tag >= 0xca && tag <= 0xd3);
  if (!isNumber) return null;
  const value = numberAt(asBuffer(bytes), 0);
  return typeof value === 'bigint' || Number.isSafeInteger(value) ? BigInt(value) : null;
}
