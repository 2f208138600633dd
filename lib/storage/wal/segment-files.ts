import { type Entry, readRecord } from '../../raft/log/entry.ts';
import type { Index } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import type { Positions, Stretch } from './entry-index.ts';
import { Blank } from './fill-pattern.ts';
import {
  checkSegmentHeader,
  corrupt,
  encodeSegmentHeader,
  FIRST_BATCH,
  SECTOR_BYTES,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  segmentName,
  temporaryName,
} from './segment.ts';

export type Segment = {
  readonly id: number;
  readonly bytes: number;
  readonly file: DiskFile;
  readonly path: string;
};

/** Written and synced at a time, so that the syncs of commits never wait behind much. */
const STEP_BYTES = 512 * 1024;

export type MakeOptions = {
  /** The first batch, where the log begins with this segment. */
  readonly opening?: Buffer;
  /** Waited for between two steps; default not at all. */
  readonly pause?: () => Promise<void>;
};

/** The files of one log in their directory, and whose they are. Whoever makes one closes it. */
export class SegmentFiles {
  readonly disk: Disk;
  /** What `ownerCheck` says of the owner. */
  readonly owner: number;
  /** What is open of the log, the oldest first. */
  readonly segments: Segment[] = [];
  readonly #reads = new Set<Promise<unknown>>();
  #removed: Promise<void> = Promise.resolve();

  constructor(disk: Disk, owner: number) {
    this.disk = disk;
    this.owner = owner;
  }

  get last(): Segment {
    return this.segments.at(-1) as Segment;
  }

  pathOf(id: number): string {
    return `${this.disk.path}/${segmentName(id)}`;
  }

  /** Opens the segment that the log begins with, or goes on in. */
  async openNext(id: number): Promise<Segment> {
    const [name, path, before] = [segmentName(id), this.pathOf(id), this.segments.at(-1)];
    if (before !== undefined && !(await this.disk.list()).includes(name)) {
      throw corrupt(path, 0, `the file is missing, although ${before.path} goes on in it`);
    }
    const file = await this.disk.open(name);
    try {
      const sector = await file.read(0, SECTOR_BYTES);
      const bytes = await file.size();
      checkSegmentHeader(sector, bytes, { path, owner: this.owner, id });
      this.segments.push({ id, bytes, file, path });
      return this.last;
    } catch (reason) {
      await file.close();
      throw reason;
    }
  }

  /**
   * Makes a new segment of at least `bytesMin`, blank and durable. It gets its name only when it is complete, so a
   * crash on the way leaves a temporary file and nothing else.
   */
  async make(id: number, bytesMin: number, { opening, pause }: MakeOptions = {}): Promise<Segment> {
    const bytes = Math.max(SEGMENT_BYTES_MIN, Math.ceil(bytesMin / SECTOR_BYTES) * SECTOR_BYTES);
    assert(
      bytes <= SEGMENT_BYTES_MAX,
      `a segment of ${bytes} bytes is larger than positions reach`,
    );
    let name = temporaryName(id);
    const file = await this.disk.create(name);
    try {
      await this.#fill(file, id, bytes, pause);
      if (opening !== undefined) {
        file.write(FIRST_BATCH, [opening]);
        await file.sync();
      }
      const isTaken = (await this.disk.list()).includes(segmentName(id));
      assert(!isTaken, `segment ${id} exists, a new one would replace what is stored in it`);
      await this.disk.rename(name, segmentName(id));
      name = segmentName(id);
      await this.disk.syncDirectory();
    } catch (reason) {
      // The reason is told, whatever else fails with it, and recovery removes temporary files.
      await file.close().catch(() => {});
      await this.disk.remove(name).catch(() => {});
      throw reason;
    }
    return { id, bytes, file, path: this.pathOf(id) };
  }

  async #fill(file: DiskFile, id: number, bytes: number, pause?: () => Promise<void>) {
    const blank = new Blank(this.owner, id);
    const scratch = new ArrayBuffer(Math.min(STEP_BYTES, bytes));
    for (let offset = 0; offset < bytes; offset += STEP_BYTES) {
      if (offset > 0) await pause?.();
      const step = blank.bytes(offset, Math.min(STEP_BYTES, bytes - offset), scratch);
      if (offset === 0) step.set(encodeSegmentHeader(this.owner, id, bytes));
      file.write(offset, [step]);
      await file.sync();
    }
  }

  /** Entries from `from` on, about `bytes` of them; the first is read whole even if it is larger. */
  async read(positions: Positions, from: Index, bytes: number): Promise<readonly Entry[]> {
    const stretch = positions.stretch(from, bytes);
    const segment = this.segments.find(({ id }) => id === stretch.segment) as Segment;
    const read = readStretch(segment, from, stretch);
    this.#reads.add(read);
    try {
      return await read;
    } finally {
      this.#reads.delete(read);
    }
  }

  /**
   * Removes the segments before `id`, in which nobody looks for anything from now on. Each is gone for
   * good before the next one is touched: what is left of the log must have no gap.
   */
  removeBefore(id: number): Promise<void> {
    const before = this.#removed.catch(() => {});
    this.#removed = before.then(() => this.#removeBefore(id));
    return this.#removed;
  }

  async #removeBefore(id: number): Promise<void> {
    await Promise.allSettled([...this.#reads]);
    for (let [oldest] = this.segments; oldest && oldest.id < id; [oldest] = this.segments) {
      this.segments.shift();
      await this.remove(oldest);
      await this.disk.syncDirectory();
    }
  }

  async remove({ file, id }: Segment): Promise<void> {
    await file.close();
    await this.disk.remove(segmentName(id));
  }

  async close(): Promise<void> {
    // how it ends is told to who asked for it
    await this.#removed.catch(() => {});
    for (const { file } of this.segments.splice(0)) await file.close();
  }
}

const READ_BYTES = 1024 * 1024;

/** Reads the entries `from` to `to` of a log, a stretch at a time. */
export async function* entriesOf(
  { positions, files }: { readonly positions: Positions; readonly files: SegmentFiles },
  from: Index,
  to: Index,
): AsyncGenerator<readonly Entry[]> {
  for (let next = from; next <= to; ) {
    const entries = await files.read(positions, next, READ_BYTES);
    yield entries.slice(0, to + 1 - next);
    next += entries.length;
  }
}

async function readStretch(
  { file, path, bytes }: Segment,
  from: Index,
  { offsets, end }: Stretch,
): Promise<readonly Entry[]> {
  const start = offsets[0] as number;
  const stretch = await file.read(start, end - start);
  const entries: Entry[] = [];
  for (const offset of offsets) {
    const wanted = from + entries.length;
    const entry = readRecord(stretch, offset - start, bytes);
    if (typeof entry === 'string') {
      throw corrupt(path, offset, `entry ${wanted} is damaged (${entry})`);
    }
    if (entry.index !== wanted) {
      throw corrupt(path, offset, `entry ${entry.index} lies where ${wanted} was stored`);
    }
    entries.push(entry);
  }
  return entries;
}
