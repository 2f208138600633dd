import { checksum, checksumRange } from '../../util/checksum.ts';
import { xxhash32 } from '../../util/xxhash.ts';

/**
 * LMDB has no checksums, so database format 5 adds its own:
 *
 * - Each stored value ends with a u32 checksum: the XXH32 of the rest of the value, seeded with the
 *   CRC-32 of the key.
 * - The stored name of a table ends with `#` and the checksum of the name. That distinguishes it
 *   from a table of an older format, and a damaged name cannot pass for a missing table.
 * - Each table has a second one with the heads of its long values (see `LmdbTable`).
 */
export const CHECKSUM_BYTES = 4;

/** Longer values get a buffer of their own, so that this one stays small. */
const SCRATCH = Buffer.allocUnsafeSlow((1 << 20) + (64 << 10));

let viewed: Uint8Array = SCRATCH;
let view: DataView = new DataView(SCRATCH.buffer);

/** Consecutive rows are nearly always in the same buffer, and a new view costs more than a row. */
function viewOf(bytes: Uint8Array): DataView {
  if (bytes !== viewed) view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  viewed = bytes;
  return view;
}

/** Returns a value as it is stored. The buffer is valid until the next call. */
export function withChecksum(key: Uint8Array, value: Uint8Array): Buffer {
  const { length } = value;
  const bytes = length + CHECKSUM_BYTES;
  const stored = bytes > SCRATCH.length ? Buffer.allocUnsafe(bytes) : SCRATCH;
  const words = viewOf(stored);
  stored.set(value);
  words.setInt32(length, xxhash32(words, 0, length, checksumRange(key, 0, key.length) | 0), true);
  return stored.subarray(0, bytes);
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
  const words = viewOf(stored);
  const seed = checksumRange(key, keyAt, keyEnd) | 0;
  return xxhash32(words, at, valueEnd, seed) === words.getInt32(valueEnd, true);
}

export function headsName(table: string): string {
  return `${table} heads`;
}

export function storedName(table: string): string {
  return `${table}#${checksum(Buffer.from(table)).toString(16).padStart(8, '0')}`;
}

export type TableName = {
  readonly name: string;
  readonly hasChecksums: boolean;
};

/** Parses a key of LMDB's main tree, which ends with a zero byte. Returns null if it is damaged. */
export function parseTableName(key: Buffer): TableName | null {
  const stored = key.toString('latin1');
  const [name = ''] = /^[a-z ]+/.exec(stored) ?? [];
  if (stored === `${name}\0`) return { name, hasChecksums: false };
  if (stored !== `${storedName(name)}\0`) return null;
  return { name, hasChecksums: true };
}
