import {
  copyRecords,
  type Entry,
  peekRecord,
  RECORD_CHECKSUM_AT,
  RECORD_CHECKSUM_END,
  RECORD_HEADER_BYTES,
  recordBytes,
} from '../../raft/log/entry.ts';
import { decodeConfiguration } from '../../raft/membership/codec.ts';
import type { ConfigurationAt, EntryId, HardState, Index, Term } from '../../raft/types.ts';
import { checksum, checksumRange, combineChecksums } from '../../util/checksum.ts';
import { readU32, readU48LE, writeU32, writeU48LE } from '../../util/little-endian.ts';
import { corruptLogError, type LogPosition, SECTOR_BYTES } from './segment.ts';

/**
 * The format of a batch in the write-ahead log. A batch is the unit that one sync makes durable.
 *
 *     header    96 bytes, see below
 *     records   entries with consecutive indexes, in the format of lib/raft/log/entry.ts
 *     zeros     padding up to the footer
 *     footer    the last 16 bytes of the last sector
 *
 *     header  0  u32  magic "RMQB"         4  u32  CRC-32 of the rest of the header
 *             8  u32  owner checksum      12  u32  number of records
 *            16  u48  segment ID          22  u48  offset in the segment
 *            28  u48  batch size          34  u48  sequence number, starting at 1
 *            40  u32  checksum of the previous batch, or 0 for the first batch
 *            44  u48  index of the first record; replaces any entries from that index on
 *            50  u48  term                56  u48  vote, or 0 for none
 *            62  u48  ID of the next segment if this batch ends its segment, otherwise 0
 *            68  u48  durable: segment    74  u48  durable: offset
 *            80  u48  durable: last index 86  u48  durable: last term
 *            92  u32  1 if the log starts with this batch and earlier ones are obsolete, otherwise 0
 *     footer  0  u32  CRC-32 of the batch up to the footer
 *             4  u48  sequence number     10  u16  zero
 *            12  u32  magic "RMQE"
 *
 * `durable` is the position up to which the log was durable when this batch was written. An intact
 * header therefore shows that everything before that position may have been acknowledged.
 */
export type BatchHeader = {
  /** The result of `ownerChecksum` for the node that owns the log. */
  readonly owner: number;
  readonly position: LogPosition;
  readonly bytes: number;
  readonly sequence: number;
  readonly previousChecksum: number;
  /** The number of entries. */
  readonly count: number;
  /** The index of the first entry, or the next unused index if the batch is empty. */
  readonly first: Index;
  readonly hard: HardState;
  /** The ID of the next segment if this batch ends its segment, otherwise 0. */
  readonly nextSegment: number;
  /**
   * Everything before this position was durable when the batch was written. A batch is written only
   * after all earlier batches are durable, so `durable` equals `position`.
   */
  readonly durable: LogPosition;
  /** The last entry of the log before this batch was written. */
  readonly previous: EntryId;
  readonly startsLog: boolean;
};

export const HEADER_BYTES = 96;
export const FOOTER_BYTES = 16;
const MAGIC = 0x42514d52;
const FOOTER_MAGIC = 0x45514d52;
/** From this size on, reusing the checksum of a record is clearly faster than reading the record. */
const LARGE_RECORD_BYTES = 16 * 1024;

export function batchBytes(entries: readonly Entry[]): number {
  const bytes = HEADER_BYTES + recordBytes(entries) + FOOTER_BYTES;
  return Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES;
}

/** The header fields that cannot be derived from the entries or the position. */
type NewHeader = Omit<BatchHeader, 'bytes' | 'count' | 'first' | 'durable'>;

/** Encodes a batch into `into`, and returns its checksum for the next batch's header. */
export function encodeBatch(header: NewHeader, entries: readonly Entry[], into: Buffer): number {
  encodeHeader(header, entries, into);
  const offset = copyRecords(entries, into, HEADER_BYTES);
  const end = into.length - FOOTER_BYTES;
  into.fill(0, offset, end);
  const sum = checksumBatch(into.subarray(0, end), entries);
  writeU32(into, end, sum);
  writeU48LE(into, end + 4, header.sequence);
  into[end + 10] = 0;
  into[end + 11] = 0;
  writeU32(into, end + 12, FOOTER_MAGIC);
  return sum;
}

/** Returns the CRC-32 of a batch up to its footer. Large records contribute their own checksums. */
function checksumBatch(batch: Buffer, entries: readonly Entry[]): number {
  let sum = 0;
  let summedBytes = 0;
  let offset = HEADER_BYTES;
  for (const { bytes } of entries) {
    if (bytes >= LARGE_RECORD_BYTES) {
      sum = checksum(batch.subarray(summedBytes, offset + RECORD_CHECKSUM_END), sum);
      const recordSum = readU32(batch, offset + RECORD_CHECKSUM_AT);
      sum = combineChecksums(sum, recordSum, bytes - RECORD_CHECKSUM_END);
      summedBytes = offset + bytes;
    }
    offset += bytes;
  }
  return checksum(batch.subarray(summedBytes), sum);
}

function encodeHeader(header: NewHeader, entries: readonly Entry[], into: Buffer): void {
  const { position, previous, hard } = header;
  writeU32(into, 0, MAGIC);
  writeU32(into, 8, header.owner);
  writeU32(into, 12, entries.length);
  writeU48LE(into, 16, position.segment);
  writeU48LE(into, 22, position.offset);
  writeU48LE(into, 28, into.length);
  writeU48LE(into, 34, header.sequence);
  writeU32(into, 40, header.previousChecksum);
  writeU48LE(into, 44, entries[0]?.index ?? previous.index + 1);
  writeU48LE(into, 50, hard.term);
  writeU48LE(into, 56, hard.vote ?? 0);
  writeU48LE(into, 62, header.nextSegment);
  writeU48LE(into, 68, position.segment);
  writeU48LE(into, 74, position.offset);
  writeU48LE(into, 80, previous.index);
  writeU48LE(into, 86, previous.term);
  writeU32(into, 92, header.startsLog ? 1 : 0);
  writeU32(into, 4, checksumRange(into, 8, HEADER_BYTES));
}

/**
 * Returns the header at `offset`, or null unless it is intact and has the given owner and position.
 */
export function decodeHeader(
  bytes: Buffer,
  offset: number,
  owner: number,
  position: LogPosition,
): BatchHeader | null {
  // Check the magic first, because the search for later batches calls this for every sector.
  if (bytes.length - offset < HEADER_BYTES || readU32(bytes, offset) !== MAGIC) return null;
  if (readU32(bytes, offset + 4) !== checksumRange(bytes, offset + 8, offset + HEADER_BYTES))
    return null;
  if (readU48LE(bytes, offset + 16) !== position.segment) return null;
  if (readU48LE(bytes, offset + 22) !== position.offset) return null;
  if (readU32(bytes, offset + 8) !== owner) return null;
  return {
    owner,
    position,
    count: readU32(bytes, offset + 12),
    bytes: readU48LE(bytes, offset + 28),
    sequence: readU48LE(bytes, offset + 34),
    previousChecksum: readU32(bytes, offset + 40),
    first: readU48LE(bytes, offset + 44),
    hard: { term: readU48LE(bytes, offset + 50), vote: readU48LE(bytes, offset + 56) || null },
    nextSegment: readU48LE(bytes, offset + 62),
    durable: { segment: readU48LE(bytes, offset + 68), offset: readU48LE(bytes, offset + 74) },
    previous: { index: readU48LE(bytes, offset + 80), term: readU48LE(bytes, offset + 86) },
    startsLog: readU32(bytes, offset + 92) === 1,
  };
}

/** Returns the batch's checksum, or null if the batch is incomplete or corrupt. */
export function verifyBatch(batch: Buffer): number | null {
  const end = batch.length - FOOTER_BYTES;
  const sum = checksumRange(batch, 0, end);
  return sum === readU32(batch, end) ? sum : null;
}

/**
 * Reports how much of the footer of batch `sequence` is at the end of `sector`. A single flipped
 * bit still leaves a partial match, so a corrupt batch is not mistaken for an unfinished one.
 */
export function matchFooter(sector: Buffer, sequence: number): 'whole' | 'part' | 'none' {
  const end = sector.length - FOOTER_BYTES;
  const hasSequence = readU48LE(sector, end + 4) === sequence;
  const hasMagic = readU32(sector, end + 12) === FOOTER_MAGIC;
  if (hasSequence && hasMagic) return 'whole';
  return hasSequence || hasMagic ? 'part' : 'none';
}

/**
 * Verifies that a batch's records are consecutive and well formed, and returns the configuration
 * entries among them.
 */
export function checkRecords(
  header: BatchHeader,
  batch: Buffer,
  previousTerm: Term,
  path: string,
): readonly ConfigurationAt[] {
  const corruptError = (at: number, detail: string) =>
    corruptLogError(path, header.position.offset + at, detail);
  const configurations: ConfigurationAt[] = [];
  const end = batch.length - FOOTER_BYTES;
  let offset = HEADER_BYTES;
  let termMin = previousTerm;
  for (let i = 0; i < header.count; i += 1) {
    const { bytes, kind, term, index } = peekRecord(batch, offset);
    const isInside = bytes >= RECORD_HEADER_BYTES && offset + bytes <= end;
    const follows = index === header.first + i && term >= termMin && term <= header.hard.term;
    if (!isInside || !follows)
      throw corruptError(offset, 'a record in the batch has an invalid size, index or term');
    if (kind === 'config') {
      const configuration = decodeConfiguration(
        batch.subarray(offset + RECORD_HEADER_BYTES, offset + bytes),
      );
      // Configurations are validated before they are stored, so an invalid one means corruption.
      if (typeof configuration === 'string')
        throw corruptError(offset, `entry ${index} is invalid: ${configuration}`);
      configurations.push({ index, configuration });
    }
    termMin = term;
    offset += bytes;
  }
  return configurations;
}
