import { StorageError } from '../../util/errors.ts';
import type { Timer } from '../fs/disk.ts';
import type { SegmentFiles, WalSegment } from './segment-files.ts';

/** Between two steps in the background: leaves most of the disk to the commits. */
const PAUSE_MS = 20;

/** The segment after the active one, made in the background, so that commits need not wait for it. */
export class PreallocatedSegment {
  readonly #files: SegmentFiles;
  readonly #timer: Timer;
  /** Of null if it could not be made: until it is needed nothing depends on it. */
  #segment: Promise<WalSegment | null> | null = null;
  #isUrgent = false;
  #endPause = (): void => {};

  constructor(files: SegmentFiles, timer: Timer) {
    this.#files = files;
    this.#timer = timer;
  }

  start(id: number, bytes: number): void {
    if (this.#segment !== null) return;
    this.#isUrgent = false;
    const pause = () => this.#pause();
    this.#segment = this.#files.create(id, bytes, { pause }).catch((error) => {
      if (error instanceof StorageError) return null;
      throw error;
    });
    this.#segment.catch(() => {}); // a bug is told to whoever takes the segment
  }

  /**
   * Hands over segment `id`, waiting for it or making it if need be: what was wrong when it was made in advance
   * may be over. One that is too small for an entry is thrown away and made anew.
   */
  async take(id: number, bytesMin: number, bytes: number): Promise<WalSegment> {
    this.start(id, Math.max(bytes, bytesMin));
    const segment = await this.#finishNow();
    if (segment !== null && segment.bytes >= bytesMin) return segment;
    if (segment !== null) await this.#files.remove(segment);
    return this.#files.create(id, Math.max(bytes, bytesMin));
  }

  async discard(): Promise<void> {
    const segment = await this.#finishNow();
    if (segment !== null) await this.#files.remove(segment);
  }

  /** The next start removes what was made in advance. */
  async close(): Promise<void> {
    const segment = await this.#finishNow();
    await segment?.file.close().catch(() => {}); // nothing was stored in it
  }

  /** The segment, which is whoever asks's own from now on, as soon as it can be had. */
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
