import type { NodeId } from '../../raft/types.ts';
import { checksum } from '../../util/checksum.ts';
import { StorageError } from '../../util/errors.ts';

/**
 * The format of a segment file of the write-ahead log.
 *
 *     sector 0     the header, see below, padded with zeros
 *     sector 1 …   batches (batch.ts), each starting at the sector after the previous one
 *     the rest     unwritten sectors, which hold the fill pattern (fill-pattern.ts)
 *
 *     header  0  u32  magic "RMQS"       4  u32  CRC-32 of the rest of the sector
 *             8  u32  format (1)        12  u32  owner checksum
 *            16  u48  segment ID        22  u48  file size
 *
 * All numbers are little-endian. A segment is filled to its full size and synced before it is used,
 * so that later syncs write only data and no file system metadata.
 */
export const SECTOR_BYTES = 512;
export const FIRST_BATCH_OFFSET = SECTOR_BYTES;
export const FORMAT = 1;
const MAGIC = 0x53514d52;

/** Enough for the header, a first batch, one more batch, and the batch that closes the segment. */
export const SEGMENT_BYTES_MIN = 4 * SECTOR_BYTES;
/** The entry index stores offsets in 32 bits. */
export const SEGMENT_BYTES_MAX = 2 ** 32 - SECTOR_BYTES;

/** Each segment is this many times larger than the previous one, up to the configured size. */
const GROWTH_FACTOR = 4;

export function nextSegmentBytes(currentBytes: number, bytesMax: number): number {
  return Math.min(bytesMax, currentBytes * GROWTH_FACTOR);
}

/** A position in the log on disk. Segment IDs increase, so positions are ordered. */
export type LogPosition = { readonly segment: number; readonly offset: number };

export function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.segment < b.segment || (a.segment === b.segment && a.offset < b.offset);
}

/** The node that owns a log. Each incarnation of a node has its own log. */
export type LogOwner = {
  readonly cluster: string;
  readonly node: NodeId;
  readonly incarnation: number;
};

/**
 * Returns the checksum that identifies the owner in every header, so that foreign files are
 * detected.
 */
export function ownerChecksum({ cluster, node, incarnation }: LogOwner): number {
  return checksum(Buffer.from(JSON.stringify([cluster, node, incarnation])));
}

const FILE_NAME_PATTERN = /^([0-9a-f]{12})\.wal$/;

export function segmentName(id: number): string {
  return `${id.toString(16).padStart(12, '0')}.wal`;
}

export function segmentId(name: string): number | null {
  const digits = FILE_NAME_PATTERN.exec(name)?.[1];
  return digits === undefined ? null : Number.parseInt(digits, 16);
}

/**
 * Returns the name of a segment that is still being created. Such a file is always safe to remove.
 */
export function temporaryName(id: number): string {
  return `${segmentName(id)}.tmp`;
}

/** The file whose blocks become a segment when the disk is full. It holds no data. */
export const RESERVE_FILE = 'reserve';

export function isTemporary(name: string): boolean {
  return name.endsWith('.wal.tmp');
}

/** Returns whether the log creates files with this name. */
export function isLogFile(name: string): boolean {
  return segmentId(name) !== null || isTemporary(name) || name === RESERVE_FILE;
}

export function encodeSegmentHeader(owner: number, id: number, bytes: number): Buffer {
  const sector = Buffer.alloc(SECTOR_BYTES);
  sector.writeUInt32LE(MAGIC, 0);
  sector.writeUInt32LE(FORMAT, 8);
  sector.writeUInt32LE(owner, 12);
  sector.writeUIntLE(id, 16, 6);
  sector.writeUIntLE(bytes, 22, 6);
  sector.writeUInt32LE(checksum(sector.subarray(8)), 4);
  return sector;
}

export function readOwnerChecksum(sector: Buffer): number | null {
  const isHeader = sector.length === SECTOR_BYTES && sector.readUInt32LE(0) === MAGIC;
  return isHeader ? sector.readUInt32LE(12) : null;
}

/**
 * Validates the first sector of a segment file.
 *
 * @param size the actual size of the file.
 * @throws {StorageError} CORRUPT, TOO_NEW or FOREIGN.
 */
export function checkSegmentHeader(
  sector: Buffer,
  size: number,
  { path, owner, id }: { readonly path: string; readonly owner: number; readonly id: number },
): void {
  const corruptError = (offset: number, detail: string) => corruptLogError(path, offset, detail);
  const storedOwner = readOwnerChecksum(sector);
  if (storedOwner === null || sector.readUInt32LE(4) !== checksum(sector.subarray(8)))
    throw corruptError(0, 'the segment header is damaged');

  const format = sector.readUInt32LE(8);
  if (format > FORMAT) {
    throw new StorageError(
      'TOO_NEW',
      `${path} has format ${format}, but this version of raftmq supports at most ${FORMAT}: ` +
        'use the version that wrote it, or a newer one',
    );
  }
  if (storedOwner !== owner) {
    throw new StorageError(
      'FOREIGN',
      `${path} belongs to the log of another node: restore this node's own files`,
    );
  }
  const headerId = sector.readUIntLE(16, 6);
  if (headerId !== id)
    throw corruptError(0, `the header has segment ID ${headerId}, but the file name has ${id}`);
  const bytes = sector.readUIntLE(22, 6);
  if (bytes === size) return;
  throw corruptError(size, `the file has ${size} bytes, but was created with ${bytes}`);
}

/** Returns the error for log data that cannot be read back and may have been acknowledged. */
export function corruptLogError(path: string, offset: number, detail: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `${path} at offset ${offset}: ${detail}. Acknowledged entries may be affected, so nothing was changed. ${REMEDY}`,
  );
}

const REMEDY =
  'Restore this data directory from a copy of the same disk, or remove this node and add a new one ' +
  'with a different ID. Do not delete or edit the file.';
