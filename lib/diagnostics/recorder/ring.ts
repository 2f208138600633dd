import type { Disk, DiskFile } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { segmentId, segmentName } from './segment.ts';

/**
 * The size limit is divided into at least this many segments, so that removing one loses only a
 * small part of the recording.
 */
const SEGMENTS_MIN = 8;
/** The maximum segment size. It is limited because a replay holds a whole segment in memory. */
const SEGMENT_BYTES_MAX = 16 << 20;
/**
 * The number of files is limited too, because a node in a crash loop would fill the directory with
 * short segments long before it reached the size limit. At least this many files are allowed.
 */
const FILES_MIN = 64;

/**
 * The segment files of a recording. The oldest are removed so that the current segment and the next
 * one fit within the size limit. The next file is created in advance, so the recorder does not have
 * to wait for it.
 */
export class SegmentRing {
  readonly #segmentBytes: number;
  readonly #disk: Disk;
  readonly #bytesMax: number;
  readonly #filesMax: number;
  readonly #retained: { readonly name: string; readonly bytes: number }[] = [];
  #next: DiskFile | null = null;
  #lastId: number;

  private constructor(disk: Disk, bytesMax: number, id: number) {
    this.#disk = disk;
    this.#bytesMax = bytesMax;
    this.#segmentBytes = Math.min(Math.floor(bytesMax / SEGMENTS_MIN), SEGMENT_BYTES_MAX);
    this.#filesMax = Math.max(FILES_MIN, 2 * Math.ceil(bytesMax / this.#segmentBytes));
    this.#lastId = id;
  }

  static async open(disk: Disk, bytesMax: number): Promise<SegmentRing> {
    const names = (await disk.list()).filter((name) => segmentId(name) !== null).sort();
    const ring = new SegmentRing(disk, bytesMax, segmentId(names.at(-1) ?? '') ?? 0);
    for (const name of names) {
      const bytes = await withFile(disk, name, (file) => file.size());
      // An earlier process created this file in advance and exited before using it.
      if (bytes === 0) await disk.remove(name);
      else ring.#retained.push({ name, bytes });
    }
    await ring.prepareNext(0);
    return ring;
  }

  /**
   * Creates the next file, after freeing space for it and for the current one.
   *
   * @param startBytes the size of the current segment's starting state. The next is assumed to be
   * similar.
   */
  async prepareNext(startBytes: number): Promise<void> {
    const budget = this.#bytesMax - 2 * this.fullAt(startBytes);
    const retainedBytes = (): number =>
      this.#retained.reduce((sum, segment) => sum + segment.bytes, 0);
    while (retainedBytes() > budget || this.#retained.length + 2 > this.#filesMax) {
      const oldest = this.#retained.shift();
      if (!oldest) break;
      await this.#disk.remove(oldest.name);
    }
    this.#lastId += 1;
    this.#next = await this.#disk.create(segmentName(this.#lastId));
  }

  /**
   * Returns the size at which a segment is full. A segment with a large starting state may exceed
   * the normal size, so that it holds enough turns to justify storing that state.
   */
  fullAt(startBytes: number): number {
    return Math.max(this.#segmentBytes, startBytes + Math.floor(this.#segmentBytes / 2));
  }

  /**
   * Returns the next file, or null if it is not ready. A caller that gets a file must call
   * `prepareNext` to create the one after it.
   */
  takeNext(): DiskFile | null {
    const next = this.#next;
    this.#next = null;
    return next;
  }

  /** Registers a finished segment, so that it counts toward the limits. */
  retain(name: string, bytes: number): void {
    this.#retained.push({ name, bytes });
  }

  async close(): Promise<void> {
    const next = this.takeNext();
    if (!next) return;
    await next.close();
    await this.#disk.remove(next.name);
  }
}
