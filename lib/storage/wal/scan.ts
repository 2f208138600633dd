import type { ConfigurationAt } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import type { DiskFile } from '../fs/disk.ts';
import { type BatchHeader, checkRecords, decodeHeader, verifyBatch } from './batch.ts';
import { movesBack } from './coalesce.ts';
import { Positions } from './entry-index.ts';
import { corrupt, FIRST_BATCH, SECTOR_BYTES } from './segment.ts';
import type { Segment, SegmentFiles } from './segment-files.ts';
import { Chain } from './segment-writer.ts';

export type ScanEnd = {
  /** What the intact part holds; null if there is no intact first batch. */
  readonly scan: Scan | null;
  readonly fault: StorageError | null;
};

export type ReplayedBatch = {
  readonly header: BatchHeader;
  /** The whole batch; a view that is valid until the next one. */
  readonly bytes: Buffer;
  readonly segment: Segment;
  readonly isMark: boolean;
};

type Watch = (batch: ReplayedBatch) => Promise<boolean>;

/**
 * Reads a log from its first batch on, each segment from front to back, and replays it: a batch
 * replaces the entries from its first one on. Changes nothing on disk.
 *
 * @param first id of the oldest segment.
 * @param watch is shown each batch, and waited for; the log ends for it where it returns false.
 * @returns with the fault CORRUPT if an intact batch contradicts what comes before it, or a segment
 *   is missing or has a damaged header; FOREIGN, TOO_NEW, IO.
 */
export async function scanLog(files: SegmentFiles, first: number, watch?: Watch): Promise<ScanEnd> {
  const scan = new Scan(files);
  let fault: StorageError | null = null;
  try {
    const window = new Window();
    for (let id = first; id !== 0; id = scan.next) {
      await readBatches(scan, await files.openNext(id), window, watch);
    }
  } catch (reason) {
    if (!(reason instanceof StorageError)) throw reason;
    fault = reason;
  }
  if (scan.sequence > 0) return { scan, fault };
  const damaged = 'the first batch of the log is damaged';
  return { scan: null, fault: fault ?? corrupt(files.pathOf(first), FIRST_BATCH, damaged) };
}

async function readBatches(
  scan: Scan,
  segment: Segment,
  window: Window,
  watch: Watch | undefined,
): Promise<void> {
  scan.next = 0;
  scan.end = FIRST_BATCH;
  window.moveTo(segment.file);
  while (scan.end < segment.bytes && scan.next === 0) {
    const offset = scan.end;
    const place = { segment: segment.id, offset };
    // to wait for what was read costs more than to look at it
    const sector = window.at(offset, SECTOR_BYTES) ?? (await window.read(offset, SECTOR_BYTES));
    const header = decodeHeader(sector, 0, scan.files.owner, place);
    if (header === null) return;
    scan.check(header);
    const bytes = window.at(offset, header.bytes) ?? (await window.read(offset, header.bytes));
    // The read is short if the file was truncated after it was opened.
    const checksum = bytes.length === header.bytes ? verifyBatch(bytes) : null;
    if (checksum === null) return;
    scan.add(header, bytes, checksum);
    if (!watch || (await watch({ header, bytes, segment, isMark: scan.hasMark }))) continue;
    scan.next = 0;
    return;
  }
}

/** A part of a file in memory that moves forward as it is read: few system calls, and always the same memory. */
class Window {
  #memory = Buffer.allocUnsafeSlow(1024 * 1024);
  #file: DiskFile | null = null;
  #start = 0;
  #bytes: Buffer = this.#memory.subarray(0, 0);

  moveTo(file: DiskFile): void {
    this.#file = file;
    this.#start = 0;
    this.#bytes = this.#memory.subarray(0, 0);
  }

  /** A view, valid until the next reading; null if these bytes are yet to be read. */
  at(offset: number, length: number): Buffer | null {
    const inside = offset - this.#start;
    return inside + length > this.#bytes.length
      ? null
      : this.#bytes.subarray(inside, inside + length);
  }

  /** Fewer than `length` if the file ends before. */
  async read(offset: number, length: number): Promise<Buffer> {
    if (length > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(length);
    const file = this.#file as DiskFile;
    this.#bytes = await file.read(offset, this.#memory.length, this.#memory);
    this.#start = offset;
    return this.#bytes.subarray(0, length);
  }
}

/** Describes a contradiction between the fields of a batch header, or returns null. */
function headerProblem({
  place,
  sequence,
  first,
  count,
  before,
  next,
}: BatchHeader): string | null {
  if (sequence === 0) return 'a batch has sequence number 0, but numbering starts at 1';
  if (first === 0) return `batch ${sequence} starts at entry 0, but the first entry is 1`;
  if (count === 0 && first !== before.index + 1) {
    return `batch ${sequence} is empty, but starts at entry ${first} instead of ${before.index + 1}`;
  }
  if (next !== 0 && next <= place.segment) {
    return `batch ${sequence} continues in segment ${next}, which does not follow segment ${place.segment}`;
  }
  return null;
}

/** What a log holds from its first batch up to the first place where no intact batch follows. */
export class Scan extends Chain {
  /** The entries that carry a configuration, rising by index. */
  readonly configurations: ConfigurationAt[] = [];
  /** How many batches say nothing new. */
  empty = 0;
  lastBatch: { readonly segment: Segment; readonly offset: number; readonly bytes: number } | null =
    null;
  /** Id of the segment that continues the log, or 0 if it ends here. */
  next = 0;

  /** The header is intact and was written to this very place: anything odd is not a torn write. */
  check(header: BatchHeader): void {
    const { place, bytes, sequence, chain } = header;
    const { offset } = place;
    const { path, bytes: bytesMax } = this.segment;
    if (bytes < SECTOR_BYTES || bytes > bytesMax - offset || bytes % SECTOR_BYTES !== 0) {
      throw corrupt(path, offset, `a batch claims ${bytes} bytes, which cannot be`);
    }
    const problem = headerProblem(header);
    if (problem !== null) throw corrupt(path, offset, problem);
    const follows = sequence === this.sequence + 1 && chain === this.checksum;
    if (this.sequence === 0 || follows) return;
    throw corrupt(path, offset, `batch ${sequence} does not follow batch ${this.sequence}`);
  }

  /**
   * Segments that are not needed any more are removed one by one, the oldest first. Where a crash came
   * in between, the first that is left may replace entries of those that are gone (`Positions.compact`): then
   * what it carries was to go as well, a snapshot stands for it, and the log begins behind it.
   */
  add(header: BatchHeader, bytes: Buffer, checksum: number): void {
    const { segment } = this;
    const { place, before, first, count, hard, sequence } = header;
    if (this.sequence === 0) this.positions = new Positions(before, segment.id);
    const { last, base } = this.positions;
    const isNext = before.index === last.index && before.term === last.term;
    if (!isNext || first > last.index + 1 || movesBack(this.hard, hard)) {
      const end = `ends with entry ${last.index} in term ${this.hard.term}`;
      const found = `batch ${sequence} does not continue the log, which ${end}`;
      throw corrupt(segment.path, place.offset, found);
    }
    const isBehind = first <= base.index;
    const termBefore = isBehind ? 0 : this.positions.termBefore(first);
    const configurations = checkRecords(header, bytes, termBefore, segment.path);
    if (count > 0) {
      while ((this.configurations.at(-1)?.index ?? 0) >= first) this.configurations.pop();
    }
    if (isBehind) this.positions = new Positions({ index: first - 1, term: 0 }, segment.id);
    else for (const configuration of configurations) this.configurations.push(configuration);
    this.settle({ hard, first, count, bytes, checksum });
    if (isBehind) this.positions = new Positions(this.positions.last, segment.id);
    if (this.hasMark) this.empty += 1;
    this.sequence = sequence;
    this.lastBatch = { segment, offset: place.offset, bytes: header.bytes };
    this.next = header.next;
  }
}
