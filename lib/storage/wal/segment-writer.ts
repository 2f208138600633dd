import { type EntryId, type HardState, ORIGIN } from '../../raft/types.ts';
import type { Disk } from '../fs/disk.ts';
import { batchBytes, encodeBatch } from './batch.ts';
import type { Content } from './coalesce.ts';
import { Positions } from './entry-index.ts';
import {
  FIRST_BATCH,
  isTemporary,
  type LogPosition,
  type Owner,
  ownerCheck,
  SECTOR_BYTES,
  segmentId,
} from './segment.ts';
import { type Segment, SegmentFiles } from './segment-files.ts';

/** Small, so that a node is up at once; each segment after it is larger, up to the full size. */
const FIRST_SEGMENT_BYTES = 1024 * 1024;
/** Kept from one batch to the next; larger batches get a buffer of their own. */
const BUFFER_BYTES_MAX = 8 * 1024 * 1024;

/** A batch as it lies on the disk. Its bytes are valid until the next one is written or read. */
export type Batch = {
  readonly hard: HardState;
  readonly first: number;
  readonly count: number;
  readonly bytes: Buffer;
  readonly checksum: number;
};

/** What the batches of a log come to, whether they are read or written: each adds to it once it is durable. */
export class Chain {
  readonly files: SegmentFiles;
  positions = new Positions(ORIGIN, 0);
  hard: HardState = { term: 0, vote: null };
  /** Number of the last batch, counted from 1. */
  sequence = 0;
  /** Of the last batch. */
  checksum = 0;
  /** The last batch says nothing new, but that all before it is durable. */
  hasMark = false;
  /** Where the next batch goes. */
  end = FIRST_BATCH;
  #buffer = Buffer.allocUnsafeSlow(0);

  constructor(files: SegmentFiles) {
    this.files = files;
  }

  /** Where the log ends: the last one that is open. */
  get segment(): Segment {
    return this.files.last;
  }

  /** True if the batch fits into the segment, and after it the one that ends the segment. */
  hasRoom({ entries }: Content): boolean {
    return this.end + batchBytes(entries) + SECTOR_BYTES <= this.segment.bytes;
  }

  /** Hands a batch to the operating system. @param next id of the next segment, if this batch ends this one. */
  write({ hard, entries }: Content, next = 0): Batch {
    const bytes = this.#room(batchBytes(entries));
    const place = { segment: this.segment.id, offset: this.end };
    const header = this.#header(place, hard, this.positions.last, next, false);
    const checksum = encodeBatch(header, entries, bytes);
    this.segment.file.write(this.end, [bytes]);
    return { hard, first: entries[0]?.index ?? 0, count: entries.length, bytes, checksum };
  }

  /** The batch is durable. */
  settle({ hard, first, count, bytes, checksum }: Batch): void {
    this.positions.add(this.segment.id, this.end, bytes, first, count);
    this.hasMark = count === 0 && hard.term === this.hard.term && hard.vote === this.hard.vote;
    this.hard = hard;
    this.sequence += 1;
    this.checksum = checksum;
    this.end += bytes.length;
  }

  /**
   * Goes on in a new segment, with which the log begins after `base`: its first batch says so, and is in it
   * before it has its name.
   */
  async begin(segmentBytes: number, hard: HardState, base: EntryId): Promise<void> {
    const id = (this.files.segments.at(-1)?.id ?? 0) + 1;
    const place = { segment: id, offset: FIRST_BATCH };
    const opening = Buffer.alloc(SECTOR_BYTES);
    const header = this.#header(place, hard, base, 0, true);
    const checksum = encodeBatch(header, [], opening);
    const bytes = Math.min(segmentBytes, FIRST_SEGMENT_BYTES);
    this.files.segments.push(await this.files.make(id, bytes, { opening }));
    this.positions = new Positions(base, id);
    this.end = FIRST_BATCH;
    this.settle({ hard, first: 0, count: 0, bytes: opening, checksum });
    this.hasMark = false;
  }

  #header(place: LogPosition, hard: HardState, before: EntryId, next: number, begins: boolean) {
    const { files, sequence, checksum: chain } = this;
    return { owner: files.owner, place, sequence: sequence + 1, chain, hard, next, before, begins };
  }

  #room(bytes: number): Buffer {
    if (bytes > BUFFER_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes);
    if (bytes > this.#buffer.length) {
      const larger = Math.max(64 * 1024, Math.min(bytes * 2, BUFFER_BYTES_MAX));
      this.#buffer = Buffer.allocUnsafeSlow(larger);
    }
    return this.#buffer.subarray(0, bytes);
  }
}

/** Makes the log of a node that never stored anything, over what a start has left behind that was cut short. */
export async function createLog(
  disk: Disk,
  owner: Owner,
  segmentBytes = FIRST_SEGMENT_BYTES,
): Promise<void> {
  for (const name of await disk.list()) {
    if (segmentId(name) !== null || isTemporary(name)) await disk.remove(name);
  }
  const chain = new Chain(new SegmentFiles(disk, ownerCheck(owner)));
  await chain.begin(segmentBytes, chain.hard, ORIGIN);
  await chain.files.close();
}
