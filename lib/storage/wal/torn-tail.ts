import type { DiskFile } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import { decodeHeader, matchFooter } from './batch.ts';
import { FillPattern } from './fill-pattern.ts';
import type { LogScan } from './scan.ts';
import {
  corruptLogError,
  FIRST_BATCH_OFFSET,
  isBefore,
  type LogPosition,
  SECTOR_BYTES,
  segmentName,
} from './segment.ts';

/**
 * An unfinished batch after the end of the log: its size, and the evidence that it never became
 * durable. `raftmq log --json` prints these fields.
 */
export type TornTail = { readonly bytes: number; readonly why: string };

const CHUNK_BYTES = 1024 * 1024;

/**
 * Examines the data after the last intact batch, and decides whether it is safe to drop.
 *
 * Each sync covers one batch, and a batch is written only after the previous one is durable. A
 * crash can therefore leave at most part of one unacknowledged batch. The data is such a torn tail
 * if no later batch exists and it is visibly incomplete: it still contains the fill pattern, or its
 * footer is missing. Anything else was once complete and has been corrupted since.
 *
 * @param laterIds the segments after the one in which the log ends.
 * @returns null if nothing follows the last intact batch.
 * @throws {StorageError} CORRUPT if the data may have been acknowledged.
 */
export async function findTornTail(
  scan: LogScan,
  laterIds: readonly number[],
): Promise<TornTail | null> {
  const { disk, owner, last: segment } = scan.files;
  const end = { segment: segment.id, offset: scan.end };
  const corruptError = (detail: string) => corruptLogError(segment.path, scan.end, detail);

  const result = await searchSegment(segment.file, owner, segment.id, end);
  if (result.later !== null) throw corruptError(describeLostBatch(segment.path, result.later));
  for (const id of laterIds) {
    const { later } = await withFile(disk, segmentName(id), (file) =>
      searchSegment(file, owner, id, end),
    );
    if (later !== null) throw corruptError(describeLostBatch(scan.files.pathOf(id), later));
  }
  if (result.writtenTo === scan.end) return null;

  const bytes = result.writtenTo - scan.end;
  const tail = await segment.file.read(scan.end, bytes);
  const why = findProofOfTear(tail, owner, end, scan.sequence + 1);
  if (why === null) {
    throw corruptError('the last batch is complete but damaged, and it may have been acknowledged');
  }
  return { bytes, why };
}

function describeLostBatch(path: string, later: LogPosition): string {
  return `no intact batch, although the batch at offset ${later.offset} of ${path} was written after it`;
}

/**
 * Returns the reason why the batch at `position` cannot have become durable, or null if it may
 * have.
 */
function findProofOfTear(
  tail: Buffer,
  owner: number,
  position: LogPosition,
  sequence: number,
): string | null {
  const pattern = new FillPattern(owner, position.segment);
  const unwritten = pattern.findUnwrittenSectors(tail, position.offset);
  if (unwritten[0]) return 'its first sector was never written';

  const header = decodeHeader(tail, 0, owner, position);
  if (header !== null) {
    // Data after this batch means that a later batch was started, so this batch had become durable.
    if (header.bytes < tail.length) return null;
    if (header.bytes > tail.length) return 'its last sectors were never written';
    if (pattern.hasWord(tail, position.offset)) return 'part of it was never written';
    return matchFooter(tail, sequence) === 'none' ? 'it has no footer' : null;
  }

  for (let at = 0; at < tail.length && !unwritten[at / SECTOR_BYTES]; at += SECTOR_BYTES) {
    const upTo = tail.subarray(0, at + SECTOR_BYTES);
    if (matchFooter(upTo, sequence) !== 'whole') continue;
    return pattern.hasWord(upTo, position.offset) ? 'part of it was never written' : null;
  }
  return 'it has neither a header nor a footer';
}

/**
 * Scans a segment for written sectors. Returns `writtenTo`, the end of the last written sector that
 * it saw, and `later`, the position of the first batch that was written after `from` became
 * durable.
 */
async function searchSegment(file: DiskFile, owner: number, segment: number, from: LogPosition) {
  const pattern = new FillPattern(owner, segment);
  const start = segment === from.segment ? from.offset : FIRST_BATCH_OFFSET;
  const size = Math.floor((await file.size()) / SECTOR_BYTES) * SECTOR_BYTES;
  let writtenTo = start;
  // Reuse the buffers, because allocating per chunk would cost more than the search.
  const chunkBytes = Math.max(0, Math.min(CHUNK_BYTES, size - start));
  const readBuffer = Buffer.allocUnsafeSlow(chunkBytes);
  const patternBuffer = new ArrayBuffer(chunkBytes);
  for (let at = start; at < size; at += CHUNK_BYTES) {
    const chunk = await file.read(at, Math.min(chunkBytes, size - at), readBuffer);
    if (chunk.equals(pattern.bytes(at, chunk.length, patternBuffer))) continue;
    const unwritten = pattern.findUnwrittenSectors(chunk, at);
    for (let i = 0; i < unwritten.length; i += 1) {
      if (unwritten[i]) continue;
      const position = { segment, offset: at + i * SECTOR_BYTES };
      writtenTo = position.offset + SECTOR_BYTES;
      const header = decodeHeader(chunk, i * SECTOR_BYTES, owner, position);
      if (header !== null && isBefore(from, header.durable)) return { writtenTo, later: position };
    }
  }
  return { writtenTo, later: null };
}
