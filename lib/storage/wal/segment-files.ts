import { type Entry, readRecord } from '../../raft/log/entry.ts';
import type { Index } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import { isNoSpaceError, noSpaceError } from '../space/volume.ts';
import type { EntryIndex, Extent } from './entry-index.ts';
import { FillPattern } from './fill-pattern.ts';
import type { Reserve } from './reserve.ts';
import {
  checkSegmentHeader,
  corruptLogError,
  encodeSegmentHeader,
  FIRST_BATCH_OFFSET,
  RESERVE_FILE,
  SECTOR_BYTES,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  segmentName,
  temporaryName,
} from './segment.ts';

export type WalSegment = {
  readonly id: number;
  readonly bytes: number;
  readonly file: DiskFile;
  readonly path: string;
};

/**
 * A new segment is filled and synced in steps of this size, so that a commit's sync never queues
 * behind a large write.
 */
const STEP_BYTES = 512 * 1024;

export type CreateSegmentOptions = {
  /** The first batch, if the log starts with this segment. */
  readonly firstBatch?: Buffer;
  /** Awaited after each `STEP_BYTES` of the file is filled. By default there is no pause. */
  readonly pause?: () => Promise<void>;
};

/** The segment files of one log. The code that creates an instance must close it. */
export class SegmentFiles {
  readonly disk: Disk;
  /** The result of `ownerChecksum` for the node that owns the log. */
  readonly owner: number;
  /** Null if the log does not watch the free space of its disk. */
  readonly reserve: Reserve | null;
  /** The open segments, oldest first. */
  readonly segments: WalSegment[] = [];
  readonly #pendingReads = new Set<Promise<unknown>>();
  #pendingRemoval: Promise<void> = Promise.resolve();

  constructor(disk: Disk, owner: number, reserve: Reserve | null = null) {
    this.reserve = reserve;
    this.disk = disk;
    this.owner = owner;
  }

  get last(): WalSegment {
    return this.segments.at(-1) as WalSegment;
  }

  pathOf(id: number): string {
    return `${this.disk.path}/${segmentName(id)}`;
  }

  /** Opens the first segment of the log, or the one that follows the last open segment. */
  async openNext(id: number): Promise<WalSegment> {
    const [name, path, previous] = [segmentName(id), this.pathOf(id), this.segments.at(-1)];
    if (previous !== undefined && !(await this.disk.list()).includes(name)) {
      throw corruptLogError(
        path,
        0,
        `the file is missing, although ${previous.path} continues in it`,
      );
    }
    const file = await this.disk.open(name);
    try {
      const sector = await file.read(0, SECTOR_BYTES);
      const bytes = await file.size();
      checkSegmentHeader(sector, bytes, { path, owner: this.owner, id });
      this.segments.push({ id, bytes, file, path });
      return this.last;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /**
   * Creates a durable segment of at least `bytesMin`, filled with the fill pattern. The file is
   * renamed only when it is complete, so a crash leaves at most a temporary file.
   */
  async create(
    id: number,
    bytesMin: number,
    options: CreateSegmentOptions = {},
  ): Promise<WalSegment> {
    const bytes = toSegmentBytes(bytesMin);
    assert(
      bytes <= SEGMENT_BYTES_MAX,
      `segment size ${bytes} exceeds the maximum of ${SEGMENT_BYTES_MAX} bytes`,
    );
    const volume = this.reserve?.volume;
    if (volume && volume.freeBytes < bytes) throw noSpaceError(`create ${this.pathOf(id)}`, volume);
    const name = temporaryName(id);
    return this.#convert(await this.disk.create(name), name, { id, bytes }, options);
  }

  /**
   * Like `create`, but uses the reserve if the disk is full and the reserve has `bytesMin`.
   *
   * @param bytes the size of a new file.
   */
  async createOrUseReserve(
    id: number,
    bytes: number,
    { bytesMin = SEGMENT_BYTES_MIN, ...options }: CreateSegmentOptions & { bytesMin?: number },
  ): Promise<WalSegment> {
    try {
      return await this.create(id, bytes, options);
    } catch (error) {
      if (!isNoSpaceError(error)) throw error;
      const segment = await this.reserve?.take(bytesMin, (file, size) =>
        this.#convert(file, RESERVE_FILE, { id, bytes: toSegmentBytes(size) }, options),
      );
      if (!segment) throw error;
      return segment;
    }
  }

  /** Fills the file `source`, and gives it the name of the segment. */
  async #convert(
    file: DiskFile,
    source: string,
    { id, bytes }: Pick<WalSegment, 'id' | 'bytes'>,
    { firstBatch, pause }: CreateSegmentOptions,
  ): Promise<WalSegment> {
    let name = source;
    try {
      await this.#fill(file, id, bytes, pause);
      if (firstBatch !== undefined) {
        file.write(FIRST_BATCH_OFFSET, [firstBatch]);
        await file.sync();
      }
      const exists = (await this.disk.list()).includes(segmentName(id));
      assert(!exists, `cannot create segment ${id}: it already exists`);
      await this.disk.rename(name, segmentName(id));
      name = segmentName(id);
      await this.disk.syncDirectory();
    } catch (error) {
      // Report the original error. Recovery removes the file if this cleanup fails.
      await file.close().catch(() => {});
      if (name !== RESERVE_FILE) await this.disk.remove(name).catch(() => {});
      throw error;
    }
    return { id, bytes, file, path: this.pathOf(id) };
  }

  async #fill(file: DiskFile, id: number, bytes: number, pause?: () => Promise<void>) {
    const pattern = new FillPattern(this.owner, id);
    const scratch = new ArrayBuffer(Math.min(STEP_BYTES, bytes));
    for (let offset = 0; offset < bytes; offset += STEP_BYTES) {
      if (offset > 0) await pause?.();
      const step = pattern.bytes(offset, Math.min(STEP_BYTES, bytes - offset), scratch);
      if (offset === 0) step.set(encodeSegmentHeader(this.owner, id, bytes));
      file.write(offset, [step]);
      await file.sync();
    }
  }

  /**
   * Reads about `bytes` of entries, starting at `from`. The first entry is read whole even if it is
   * larger.
   */
  async read(entryIndex: EntryIndex, from: Index, bytes: number): Promise<readonly Entry[]> {
    const extent = entryIndex.extent(from, bytes);
    const segment = this.segments.find(({ id }) => id === extent.segment) as WalSegment;
    const read = readExtent(segment, from, extent);
    this.#pendingReads.add(read);
    try {
      return await read;
    } finally {
      this.#pendingReads.delete(read);
    }
  }

  /**
   * Removes the segments before `id`. The caller must not start new reads in them. Each removal is
   * synced before the next one, so that a crash cannot leave a gap in the log.
   */
  removeBefore(id: number): Promise<void> {
    const previous = this.#pendingRemoval.catch(() => {});
    this.#pendingRemoval = previous.then(() => this.#removeBefore(id));
    return this.#pendingRemoval;
  }

  async #removeBefore(id: number): Promise<void> {
    await Promise.allSettled([...this.#pendingReads]);
    for (let [oldest] = this.segments; oldest && oldest.id < id; [oldest] = this.segments) {
      this.segments.shift();
      await this.remove(oldest);
      await this.disk.syncDirectory();
    }
  }

  async remove({ file, id }: WalSegment): Promise<void> {
    await file.close();
    await this.removeFile(segmentName(id));
  }

  /** Removes a closed file. Its blocks become the reserve if that is missing. */
  removeFile(name: string): Promise<void> {
    return this.reserve?.recycle(name) ?? this.disk.remove(name);
  }

  async close(): Promise<void> {
    // Ignore a failed removal here, because `removeBefore` has already reported it to its caller.
    await this.#pendingRemoval.catch(() => {});
    await this.reserve?.close();
    for (const { file } of this.segments.splice(0)) await file.close();
  }
}

function toSegmentBytes(bytesMin: number): number {
  return Math.max(SEGMENT_BYTES_MIN, Math.ceil(bytesMin / SECTOR_BYTES) * SECTOR_BYTES);
}

const READ_BYTES = 1024 * 1024;

/** Reads the entries `from` to `to`, inclusive, one extent at a time. */
export async function* readEntries(
  { entryIndex, files }: { readonly entryIndex: EntryIndex; readonly files: SegmentFiles },
  from: Index,
  to: Index,
): AsyncGenerator<readonly Entry[]> {
  for (let next = from; next <= to;) {
    const entries = await files.read(entryIndex, next, READ_BYTES);
    yield entries.slice(0, to + 1 - next);
    next += entries.length;
  }
}

async function readExtent(
  { file, path, bytes }: WalSegment,
  from: Index,
  { offsets, end }: Extent,
): Promise<readonly Entry[]> {
  const start = offsets[0] as number;
  const data = await file.read(start, end - start);
  const entries: Entry[] = [];
  for (const offset of offsets) {
    const expectedIndex = from + entries.length;
    const entry = readRecord(data, offset - start, bytes);
    if (typeof entry === 'string' || entry.index !== expectedIndex) {
      const detail =
        typeof entry === 'string'
          ? `entry ${expectedIndex} is damaged (${entry})`
          : `expected entry ${expectedIndex}, but found entry ${entry.index}`;
      throw corruptLogError(path, offset, detail);
    }
    entries.push(entry);
  }
  return entries;
}
