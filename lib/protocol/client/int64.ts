import type { Span } from '../msgpack/span.ts';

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
export function readInteger(span: Span): bigint | null {
  const value = span.readNumber();
  if (typeof value === 'bigint') return value;
  return Number.isSafeInteger(value) ? BigInt(value as number) : null;
}
