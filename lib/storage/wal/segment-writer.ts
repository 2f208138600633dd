import { type EntryId, type HardState, ORIGIN } from '../../raft/types.ts';
import type { Disk } from '../fs/disk.ts';
import { batchBytes, encodeBatch } from './batch.ts';
import type { BatchContent } from './coalesce.ts';
import { EntryIndex } from './entry-index.ts';
import {
  FIRST_BATCH_OFFSET,
  isTemporary,
  type LogOwner,
  type LogPosition,
  ownerChecksum,
  SECTOR_BYTES,
  segmentId,
} from './segment.ts';
import { SegmentFiles, type WalSegment } from './segment-files.ts';

/** The first segment is small, so that a node starts quickly. Later ones grow to the full size. */
export const FIRST_SEGMENT_BYTES = 1024 * 1024;
/** The maximum size of the reusable write buffer. A larger batch gets a buffer of its own. */
const BUFFER_BYTES_MAX = 8 * 1024 * 1024;

/** A batch as it is stored on disk. `bytes` is valid until the next batch is written or read. */
export type EncodedBatch = {
  readonly hard: HardState;
  readonly first: number;
  readonly count: number;
  readonly bytes: Buffer;
  readonly checksum: number;
};

/**
 * Appends batches to the log and tracks the resulting state. Recovery builds the same state from
 * the batches that it reads (`LogScan`). The state includes a batch only once that batch is
 * durable.
 */
export class SegmentWriter {
  readonly files: SegmentFiles;
  entryIndex = new EntryIndex(ORIGIN, 0);
  hard: HardState = { term: 0, vote: null };
  /** The sequence number of the last batch. Numbering starts at 1. */
  sequence = 0;
  /** The checksum of the last batch. */
  checksum = 0;
  /**
   * True if the last batch is a seal: an empty batch whose only purpose is to show that all earlier
   * batches are durable.
   */
  hasSeal = false;
  /** The offset of the next batch in the active segment. */
  end = FIRST_BATCH_OFFSET;
  #buffer = Buffer.allocUnsafeSlow(0);

  constructor(files: SegmentFiles) {
    this.files = files;
  }

  /** The active segment, in which the log ends. */
  get segment(): WalSegment {
    return this.files.last;
  }

  /**
   * Returns whether the batch fits in the active segment, leaving a sector for the empty batch that
   * closes the segment.
   */
  fits({ entries }: BatchContent): boolean {
    return this.end + batchBytes(entries) + SECTOR_BYTES <= this.segment.bytes;
  }

  /**
   * Writes a batch without syncing it.
   *
   * @param nextSegment the ID of the next segment, if this batch closes the active one.
   */
  write({ hard, entries }: BatchContent, nextSegment = 0): EncodedBatch {
    const bytes = this.#reserve(batchBytes(entries));
    const position = { segment: this.segment.id, offset: this.end };
    const header = this.#header(position, hard, this.entryIndex.last, nextSegment, false);
    const checksum = encodeBatch(header, entries, bytes);
    this.segment.file.write(this.end, [bytes]);
    return { hard, first: entries[0]?.index ?? 0, count: entries.length, bytes, checksum };
  }

  /** Updates the state with a batch that is durable. */
  recordDurable({ hard, first, count, bytes, checksum }: EncodedBatch): void {
    this.entryIndex.add(this.segment.id, this.end, bytes, first, count);
    this.hasSeal = count === 0 && hard.term === this.hard.term && hard.vote === this.hard.vote;
    this.hard = hard;
    this.sequence += 1;
    this.checksum = checksum;
    this.end += bytes.length;
  }

  /**
   * Starts the log after `base` in a new segment. The segment's first batch has the `startsLog`
   * flag and is synced before the file gets its final name.
   */
  async startLog(segmentBytes: number, hard: HardState, base: EntryId): Promise<void> {
    const id = (this.files.segments.at(-1)?.id ?? 0) + 1;
    const position = { segment: id, offset: FIRST_BATCH_OFFSET };
    const firstBatch = Buffer.alloc(SECTOR_BYTES);
    const header = this.#header(position, hard, base, 0, true);
    const checksum = encodeBatch(header, [], firstBatch);
    const bytes = Math.min(segmentBytes, FIRST_SEGMENT_BYTES);
    this.files.segments.push(await this.files.createOrUseReserve(id, bytes, { firstBatch }));
    this.entryIndex = new EntryIndex(base, id);
    this.end = FIRST_BATCH_OFFSET;
    this.recordDurable({ hard, first: 0, count: 0, bytes: firstBatch, checksum });
    this.hasSeal = false;
  }

  #header(
    position: LogPosition,
    hard: HardState,
    previous: EntryId,
    nextSegment: number,
    startsLog: boolean,
  ) {
    const { files, sequence, checksum: previousChecksum } = this;
    return {
      owner: files.owner,
      position,
      sequence: sequence + 1,
      previousChecksum,
      hard,
      nextSegment,
      previous,
      startsLog,
    };
  }

  #reserve(bytes: number): Buffer {
    if (bytes > BUFFER_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes);
    if (bytes > this.#buffer.length) {
      const larger = Math.max(64 * 1024, Math.min(bytes * 2, BUFFER_BYTES_MAX));
      this.#buffer = Buffer.allocUnsafeSlow(larger);
    }
    return this.#buffer.subarray(0, bytes);
  }
}

/**
 * Creates an empty log for a new node, after removing anything left by an interrupted first start.
 */
export async function createLog(
  disk: Disk,
  owner: LogOwner,
  segmentBytes = FIRST_SEGMENT_BYTES,
): Promise<void> {
  for (const name of await disk.list()) {
    if (segmentId(name) !== null || isTemporary(name)) await disk.remove(name);
  }
  const writer = new SegmentWriter(new SegmentFiles(disk, ownerChecksum(owner)));
  await writer.startLog(segmentBytes, writer.hard, ORIGIN);
  await writer.files.close();
}
