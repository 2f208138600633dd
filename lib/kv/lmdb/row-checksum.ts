import { checksum, checksumRange } from '../../util/checksum.ts';

/**
 * LMDB has no checksums, so database format 5 adds its own:
 *
 * - Each stored value ends with a u32 checksum of the key and the rest of the value.
 * - The stored name of a table ends with `#` and the checksum of the name. That distinguishes it
 *   from a table of an older format, and a damaged name cannot pass for a missing table.
 * - Each table has a second one with the heads of its long values (see `LmdbTable`).
 */
export const CHECKSUM_BYTES = 4;

/** Returns the checksum of the key from `keyAt` to `keyEnd` and the value from `at` to `end`. */
function rowChecksum(
  key: Uint8Array,
  keyAt: number,
  keyEnd: number,
  value: Uint8Array,
  at: number,
  end: number,
): number {
  return (Math.imul(checksumRange(key, keyAt, keyEnd), 31) + checksumRange(value, at, end)) | 0;
}

/** Longer values get a buffer of their own, so that this one stays small. */
const SCRATCH = Buffer.allocUnsafeSlow((1 << 20) + (64 << 10));

/** Returns a value as it is stored. The buffer is valid until the next call. */
export function withChecksum(key: Uint8Array, value: Uint8Array): Buffer {
  const bytes = value.length + CHECKSUM_BYTES;
  const stored = bytes > SCRATCH.length ? Buffer.allocUnsafe(bytes) : SCRATCH.subarray(0, bytes);
  stored.set(value);
  stored.writeInt32LE(rowChecksum(key, 0, key.length, value, 0, value.length), value.length);
  return stored;
}

/** Checks a row whose stored value, including its checksum, extends from `at` to `end`. */
export function isIntact(
  key: Uint8Array,
  keyAt: number,
  keyEnd: number,
  stored: Uint8Array,
  at: number,
  end: number,
): boolean {
  const valueEnd = end - CHECKSUM_BYTES;
  if (valueEnd < at) return false;
  let sum = 0;
  for (let i = end - 1; i >= valueEnd; i -= 1) sum = (sum << 8) | (stored[i] as number);
  return rowChecksum(key, keyAt, keyEnd, stored, at, valueEnd) === sum;
}

const HEADS_SUFFIX = ' heads';

export function headsName(table: string): string {
  return `${table}${HEADS_SUFFIX}`;
}

export function storedName(table: string): string {
  return `${table}#${checksum(Buffer.from(table)).toString(16).padStart(8, '0')}`;
}

export type TableName = {
  readonly name: string;
  readonly hasChecksums: boolean;
  readonly isHeads: boolean;
};

/** Parses a key of LMDB's main tree, which ends with a zero byte. Returns null if it is damaged. */
export function parseTableName(key: Buffer): TableName | null {
  const stored = key.toString('latin1');
  const [name = ''] = /^[a-z ]+/.exec(stored) ?? [];
  if (stored === `${name}\0`) return { name, hasChecksums: false, isHeads: false };
  if (stored !== `${storedName(name)}\0`) return null;
  return { name, hasChecksums: true, isHeads: name.endsWith(HEADS_SUFFIX) };
}
