import type { Disk, DiskFile } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { segmentId, segmentName } from './segment.ts';

/** A ring has so many segments at least: one that is removed takes its part of the recording with it. */
const SEGMENTS_MIN = 8;
/** Whoever replays a segment has it in memory. */
const SEGMENT_BYTES_MAX = 16 << 20;
/** Short runs leave short segments: a node that dies again and again must not fill a directory. */
const FILES_MIN = 64;

/**
 * The files of a recording: the newest segments, of which the oldest are removed so that all of them
 * have room for two more. The next one is always made ahead, so that it is there when it is needed.
 */
export class SegmentRing {
  readonly #segmentBytes: number;
  readonly #disk: Disk;
  readonly #bytesMax: number;
  readonly #filesMax: number;
  readonly #retained: { readonly name: string; readonly bytes: number }[] = [];
  #next: DiskFile | null = null;
  #id: number;

  private constructor(disk: Disk, bytesMax: number, id: number) {
    this.#disk = disk;
    this.#bytesMax = bytesMax;
    this.#segmentBytes = Math.min(Math.floor(bytesMax / SEGMENTS_MIN), SEGMENT_BYTES_MAX);
    this.#filesMax = Math.max(FILES_MIN, 2 * Math.ceil(bytesMax / this.#segmentBytes));
    this.#id = id;
  }

  static async open(disk: Disk, bytesMax: number): Promise<SegmentRing> {
    const names = (await disk.list()).filter((name) => segmentId(name) !== null).sort();
    const ring = new SegmentRing(disk, bytesMax, segmentId(names.at(-1) ?? '') ?? 0);
    for (const name of names) {
      const bytes = await withFile(disk, name, (file) => file.size());
      // made ahead by a run that ended before it was needed
      if (bytes === 0) await disk.remove(name);
      else ring.#retained.push({ name, bytes });
    }
    await ring.prepareNext(0);
    return ring;
  }

  /**
   * And room for it and the one that is being written, whose first state takes `startBytes`: the next will be
   * alike.
   */
  async prepareNext(startBytes: number): Promise<void> {
    const budget = this.#bytesMax - 2 * this.fullAt(startBytes);
    const bytes = (): number => this.#retained.reduce((sum, segment) => sum + segment.bytes, 0);
    while (bytes() > budget || this.#retained.length + 2 > this.#filesMax) {
      const oldest = this.#retained.shift();
      if (!oldest) break;
      await this.#disk.remove(oldest.name);
    }
    this.#id += 1;
    this.#next = await this.#disk.create(segmentName(this.#id));
  }

  /** When a segment is full: with a large state, turns follow that are worth it. */
  fullAt(startBytes: number): number {
    return Math.max(this.#segmentBytes, startBytes + Math.floor(this.#segmentBytes / 2));
  }

  /** The next file, or null if it is not there yet; whoever takes it has the one after it made. */
  takeNext(): DiskFile | null {
    const next = this.#next;
    this.#next = null;
    return next;
  }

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
