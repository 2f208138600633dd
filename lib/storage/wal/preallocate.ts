import { StorageError } from '../../util/errors.ts';
import type { BackgroundTimer } from '../fs/disk.ts';
import type { SegmentFiles, WalSegment } from './segment-files.ts';

/** The pause between background writes, which leaves most of the disk's bandwidth to commits. */
const PAUSE_MS = 20;

/** Preallocates the next segment in the background, so that commits do not have to wait for it. */
export class PreallocatedSegment {
  readonly #files: SegmentFiles;
  readonly #timer: BackgroundTimer;
  /** Resolves to null if preallocation failed. That is harmless until the segment is needed. */
  #segment: Promise<WalSegment | null> | null = null;
  #isUrgent = false;
  #endPause = (): void => {};

  constructor(files: SegmentFiles, timer: BackgroundTimer) {
    this.#files = files;
    this.#timer = timer;
  }

  get isStarted(): boolean {
    return this.#segment !== null;
  }

  /** Starts preallocating segment `id`. The previous one must have been taken or discarded. */
  start(id: number, bytes: number): void {
    this.#isUrgent = false;
    const pause = () => this.#pause();
    this.#segment = this.#files.create(id, bytes, { pause }).catch((error) => {
      if (error instanceof StorageError) return null;
      throw error;
    });
    this.#segment.catch(() => {}); // Avoid an unhandled rejection. `take` rethrows the error.
  }

  /**
   * Returns the segment, waiting for preallocation to finish if necessary. Returns null if none was
   * started, if preallocation failed, or if the segment is smaller than `bytesMin`.
   */
  async take(bytesMin: number): Promise<WalSegment | null> {
    const segment = await this.#finishNow();
    if (segment === null || segment.bytes >= bytesMin) return segment;
    await this.#files.remove(segment);
    return null;
  }

  async discard(): Promise<void> {
    const segment = await this.#finishNow();
    if (segment !== null) await this.#files.remove(segment);
  }

  /** Closes the preallocated segment. The next start removes the file. */
  async close(): Promise<void> {
    const segment = await this.#finishNow();
    await segment?.file.close().catch(() => {}); // The file holds no data.
  }

  /**
   * Finishes preallocation without further pauses, and passes ownership of the segment to the
   * caller.
   */
  async #finishNow(): Promise<WalSegment | null> {
    this.#isUrgent = true;
    this.#endPause();
    const segment = await this.#segment;
    this.#segment = null;
    return segment;
  }

  #pause(): Promise<void> {
    if (this.#isUrgent) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.#timer.after(PAUSE_MS, resolve);
      this.#endPause = () => {
        cancel();
        resolve();
      };
    });
  }
}
