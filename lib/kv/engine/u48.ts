/** Counts of up to 48 bits as six bytes, most significant first, so that they sort as numbers. */
export const U48_BYTES = 6;

export function u48(count: number): Buffer {
  const bytes = Buffer.allocUnsafe(U48_BYTES);
  writeU48(bytes, count, 0);
  return bytes;
}

/** Several, one behind the other, and room for `spare` bytes behind them. */
export function u48s(counts: readonly number[], spare = 0): Buffer {
  const bytes = Buffer.allocUnsafe(counts.length * U48_BYTES + spare);
  for (const [i, count] of counts.entries()) writeU48(bytes, count, i * U48_BYTES);
  return bytes;
}

export function readU48(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 8) | (bytes[at + 1] as number);
  const middle = ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
  const low = ((bytes[at + 4] as number) << 8) | (bytes[at + 5] as number);
  return high * 0x1_0000_0000 + (((middle << 16) | low) >>> 0);
}

export function writeU48(bytes: Uint8Array, count: number, at: number): void {
  const high = Math.floor(count / 0x1_0000_0000);
  bytes[at] = high >>> 8;
  bytes[at + 1] = high;
  bytes[at + 2] = count >>> 24;
  bytes[at + 3] = count >>> 16;
  bytes[at + 4] = count >>> 8;
  bytes[at + 5] = count;
}
