import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { FOOTER_BYTES, HEADER_BYTES } from '../../../lib/storage/wal/batch.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { diskWith, entries, hard, openLog, readAll, readFiles, write } from './wal-fixture.ts';

/** Helpers for corrupting WAL files and running recovery on them. */

export const OPTIONS = { segmentBytes: 8192 };
export const FIRST = '000000000001.wal';
export const SECOND = '000000000002.wal';
export const THIRD = '000000000003.wal';

export type LogFiles = Record<string, Buffer>;

/**
 * Returns a log with two 600-byte entries and a 5-byte one. If `close` is true, the log is closed,
 * which writes a seal after the last entry.
 */
export async function threeEntries(close: boolean): Promise<LogFiles> {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk, OPTIONS);
  await store.commit([write(entries(1, 1, 'x'.repeat(600)), hard(1))]);
  await store.commit([write(entries(2, 1, '\0'.repeat(600)))]);
  await store.commit([write(entries(3, 1, 'three'))]);
  if (close) await store.close();
  return readFiles(disk);
}

export function flipBit(files: LogFiles, name: string, bit: number): LogFiles {
  const bytes = Buffer.from(files[name] as Buffer);
  bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
  return { ...files, [name]: bytes };
}

export function editFile(files: LogFiles, name: string, change: (bytes: Buffer) => void): LogFiles {
  const bytes = Buffer.from(files[name] as Buffer);
  change(bytes);
  return { ...files, [name]: bytes };
}

/**
 * Sets the 48-bit header field at byte `fieldOffset` of the batch at `offset`, and updates the
 * header checksum.
 */
export function setHeaderField(
  bytes: Buffer,
  offset: number,
  fieldOffset: number,
  value: number,
): void {
  bytes.writeUIntLE(value, offset + fieldOffset, 6);
  bytes.writeUInt32LE(checksum(bytes.subarray(offset + 8, offset + HEADER_BYTES)), offset + 4);
}

/** Updates the checksum of a batch to match its content. */
export function fixBatchChecksum(bytes: Buffer, offset: number, length: number): void {
  const end = offset + length - FOOTER_BYTES;
  bytes.writeUInt32LE(checksum(bytes.subarray(offset, end)), end);
}

export const BYTES_FIELD = 28;
export const SEQUENCE_FIELD = 34;

/**
 * Returns the recovered entries or the recovery error. Throws if a failed recovery changed any
 * file.
 */
export async function tryRecover(files: LogFiles): Promise<string[] | StorageError> {
  const disk = await diskWith(files);
  try {
    return await readAll(await openLog(disk, OPTIONS));
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    const filesAfter = await readFiles(disk);
    for (const name of Object.keys(files)) {
      if (!filesAfter[name]?.equals(files[name] as Buffer)) throw new Error(`${name} was changed`);
    }
    return error;
  }
}

export async function expectRecoveryError(files: LogFiles): Promise<StorageError> {
  const result = await tryRecover(files);
  if (result instanceof StorageError) return result;
  throw new Error(`recovered ${result.length} entries`);
}
