/**
 * A u48 is an unsigned 48-bit integer, stored big-endian so that byte order equals numeric order.
 */
export const U48_BYTES = 6;

export function u48(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(U48_BYTES);
  writeU48BE(bytes, value, 0);
  return bytes;
}

/** Encodes several integers in sequence, followed by `extraBytes` uninitialized bytes. */
export function u48s(values: readonly number[], extraBytes = 0): Buffer {
  const bytes = Buffer.allocUnsafe(values.length * U48_BYTES + extraBytes);
  for (const [i, value] of values.entries()) writeU48BE(bytes, value, i * U48_BYTES);
  return bytes;
}

export function readU48BE(bytes: Uint8Array, offset: number): number {
  const high = ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number);
  const middle = ((bytes[offset + 2] as number) << 8) | (bytes[offset + 3] as number);
  const low = ((bytes[offset + 4] as number) << 8) | (bytes[offset + 5] as number);
  // Compiled code boxes the result of a multiplication, and V8 then boxes each field that receives it.
  if (high === 0 && middle < 0x8000) return (middle << 16) | low;
  return high * 0x1_0000_0000 + (((middle << 16) | low) >>> 0);
}

export function writeU48BE(bytes: Uint8Array, value: number, offset: number): void {
  const high = Math.floor(value / 0x1_0000_0000);
  bytes[offset] = high >>> 8;
  bytes[offset + 1] = high;
  bytes[offset + 2] = value >>> 24;
  bytes[offset + 3] = value >>> 16;
  bytes[offset + 4] = value >>> 8;
  bytes[offset + 5] = value;
}
