import type { ConfigurationAt } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import type { DiskFile } from '../fs/disk.ts';
import { type BatchHeader, checkRecords, decodeHeader, verifyBatch } from './batch.ts';
import { regresses } from './coalesce.ts';
import { EntryIndex } from './entry-index.ts';
import { corruptLogError, FIRST_BATCH_OFFSET, SECTOR_BYTES } from './segment.ts';
import type { SegmentFiles, WalSegment } from './segment-files.ts';
import { SegmentWriter } from './segment-writer.ts';

export type ScanResult = {
  /** The intact part of the log, or null if even the first batch is not intact. */
  readonly scan: LogScan | null;
  readonly error: StorageError | null;
};

export type ReplayedBatch = {
  readonly header: BatchHeader;
  /** The whole batch. The buffer is reused for the next batch. */
  readonly bytes: Buffer;
  readonly segment: WalSegment;
  /** True if the batch is a seal: it has no entries and does not change the hard state. */
  readonly isSeal: boolean;
};

type BatchVisitor = (batch: ReplayedBatch) => Promise<boolean>;

/**
 * Reads a log sequentially and replays its batches, each of which replaces the entries from its
 * first index on. It does not write to the disk.
 *
 * @param first the ID of the oldest segment.
 * @param visit called and awaited for each batch. The scan stops if it returns false.
 * @returns the scan and any error. The error is CORRUPT if an intact batch contradicts earlier
 * ones, or if a segment is missing or has a corrupt header. It can also be FOREIGN, TOO_NEW or IO.
 */
export async function scanLog(
  files: SegmentFiles,
  first: number,
  visit?: BatchVisitor,
): Promise<ScanResult> {
  const scan = new LogScan(files);
  let error: StorageError | null = null;
  try {
    const buffer = new ReadBuffer();
    for (let id = first; id !== 0; id = scan.nextSegment) {
      await readBatches(scan, await files.openNext(id), buffer, visit);
    }
  } catch (cause) {
    if (!(cause instanceof StorageError)) throw cause;
    error = cause;
  }
  if (scan.sequence > 0) return { scan, error };
  const detail = 'the first batch of the log is damaged';
  return {
    scan: null,
    error: error ?? corruptLogError(files.pathOf(first), FIRST_BATCH_OFFSET, detail),
  };
}

async function readBatches(
  scan: LogScan,
  segment: WalSegment,
  buffer: ReadBuffer,
  visit: BatchVisitor | undefined,
): Promise<void> {
  scan.nextSegment = 0;
  scan.end = FIRST_BATCH_OFFSET;
  buffer.moveTo(segment.file);
  while (scan.end < segment.bytes && scan.nextSegment === 0) {
    const offset = scan.end;
    const position = { segment: segment.id, offset };
    // Avoid `await` when the bytes are already buffered, because it costs more than decoding them.
    const sector = buffer.at(offset, SECTOR_BYTES) ?? (await buffer.read(offset, SECTOR_BYTES));
    const header = decodeHeader(sector, 0, scan.files.owner, position);
    if (header === null) return;
    scan.check(header);
    const bytes = buffer.at(offset, header.bytes) ?? (await buffer.read(offset, header.bytes));
    // The read is short if the file was truncated after it was opened.
    const checksum = bytes.length === header.bytes ? verifyBatch(bytes) : null;
    if (checksum === null) return;
    scan.add(header, bytes, checksum);
    if (!visit || (await visit({ header, bytes, segment, isSeal: scan.hasSeal }))) continue;
    scan.nextSegment = 0;
    return;
  }
}

/** A reusable read-ahead buffer that moves forward through a file, to minimize system calls. */
class ReadBuffer {
  #memory = Buffer.allocUnsafeSlow(1024 * 1024);
  #file: DiskFile | null = null;
  #start = 0;
  #bytes: Buffer = this.#memory.subarray(0, 0);

  moveTo(file: DiskFile): void {
    this.#file = file;
    this.#start = 0;
    this.#bytes = this.#memory.subarray(0, 0);
  }

  /** Returns a slice that is valid until the next `read`, or null if the bytes are not buffered. */
  at(offset: number, length: number): Buffer | null {
    const relativeOffset = offset - this.#start;
    return relativeOffset + length > this.#bytes.length
      ? null
      : this.#bytes.subarray(relativeOffset, relativeOffset + length);
  }

  /** Refills the buffer from `offset`. Returns fewer than `length` bytes at the end of the file. */
  async read(offset: number, length: number): Promise<Buffer> {
    if (length > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(length);
    const file = this.#file as DiskFile;
    this.#bytes = await file.read(offset, this.#memory.length, this.#memory);
    this.#start = offset;
    return this.#bytes.subarray(0, length);
  }
}

/** Describes a contradiction between the fields of a batch header, or returns null. */
function findHeaderProblem({
  position,
  sequence,
  first,
  count,
  previous,
  nextSegment,
}: BatchHeader): string | null {
  if (sequence === 0) return 'a batch has sequence number 0, but numbering starts at 1';
  if (first === 0) return `batch ${sequence} starts at entry 0, but the first entry is 1`;
  if (count === 0 && first !== previous.index + 1) {
    return `batch ${sequence} is empty, but starts at entry ${first} instead of ${previous.index + 1}`;
  }
  if (nextSegment !== 0 && nextSegment <= position.segment) {
    return `batch ${sequence} continues in segment ${nextSegment}, which does not follow segment ${position.segment}`;
  }
  return null;
}

/**
 * The state of a log after replaying its batches, up to the first position without an intact batch.
 */
export class LogScan extends SegmentWriter {
  /** The configuration entries, in index order. */
  readonly configurations: ConfigurationAt[] = [];
  /** The number of batches with no entries and no change to the hard state. */
  emptyBatches = 0;
  lastBatch: {
    readonly segment: WalSegment;
    readonly offset: number;
    readonly bytes: number;
  } | null = null;
  /** The ID of the segment that continues the log, or 0 if the log ends in this one. */
  nextSegment = 0;

  /**
   * Validates a header that has the right checksum and position. A torn write cannot produce such a
   * header with wrong fields, so any inconsistency is corruption.
   */
  check(header: BatchHeader): void {
    const { position, bytes, sequence, previousChecksum } = header;
    const { offset } = position;
    const { path, bytes: bytesMax } = this.segment;
    if (bytes < SECTOR_BYTES || bytes > bytesMax - offset || bytes % SECTOR_BYTES !== 0) {
      throw corruptLogError(path, offset, `a batch has an invalid size of ${bytes} bytes`);
    }
    const problem = findHeaderProblem(header);
    if (problem !== null) throw corruptLogError(path, offset, problem);
    const follows = sequence === this.sequence + 1 && previousChecksum === this.checksum;
    if (this.sequence === 0 || follows) return;
    throw corruptLogError(path, offset, `batch ${sequence} does not follow batch ${this.sequence}`);
  }

  /**
   * Replays an intact batch.
   * Compaction removes segments one at a time, oldest first. If a crash interrupts it, a batch in
   * the first remaining segment may replace entries of a removed segment (see
   * `EntryIndex.compact`). The segment with that batch was about to be removed too, and a snapshot
   * covers its entries, so recovery starts the log after the batch.
   */
  add(header: BatchHeader, bytes: Buffer, checksum: number): void {
    const { segment } = this;
    const { position, previous, first, count, hard, sequence } = header;
    if (this.sequence === 0) this.entryIndex = new EntryIndex(previous, segment.id);
    const { last, base } = this.entryIndex;
    const continuesLog = previous.index === last.index && previous.term === last.term;
    if (!continuesLog || first > last.index + 1 || regresses(this.hard, hard)) {
      const end = `ends with entry ${last.index} in term ${this.hard.term}`;
      const detail = `batch ${sequence} does not continue the log, which ${end}`;
      throw corruptLogError(segment.path, position.offset, detail);
    }
    const startsBeforeBase = first <= base.index;
    const termBefore = startsBeforeBase ? 0 : this.entryIndex.termBefore(first);
    const configurations = checkRecords(header, bytes, termBefore, segment.path);
    if (count > 0) {
      while ((this.configurations.at(-1)?.index ?? 0) >= first) this.configurations.pop();
    }
    if (startsBeforeBase)
      this.entryIndex = new EntryIndex({ index: first - 1, term: 0 }, segment.id);
    else for (const configuration of configurations) this.configurations.push(configuration);
    this.recordDurable({ hard, first, count, bytes, checksum });
    if (startsBeforeBase) this.entryIndex = new EntryIndex(this.entryIndex.last, segment.id);
    if (this.hasSeal) this.emptyBatches += 1;
    this.sequence = sequence;
    this.lastBatch = { segment, offset: position.offset, bytes: header.bytes };
    this.nextSegment = header.nextSegment;
  }
}
