import { StorageError } from '../../util/errors.ts';
import type { Timer } from '../fs/disk.ts';
import type { Segment, SegmentFiles } from './segment-files.ts';

/** Between two steps in the background: leaves most of the disk to the commits. */
const PAUSE_MS = 20;

/** The segment after the active one, made in the background, so that commits need not wait for it. */
export class Spare {
  readonly #files: SegmentFiles;
  readonly #timer: Timer;
  /** Of null if it could not be made: until it is needed nothing depends on it. */
  #segment: Promise<Segment | null> | null = null;
  #isUrgent = false;
  #endPause = (): void => {};

  constructor(files: SegmentFiles, timer: Timer) {
    this.#files = files;
    this.#timer = timer;
  }

  begin(id: number, bytes: number): void {
    if (this.#segment !== null) return;
    this.#isUrgent = false;
    const pause = () => this.#pause();
    this.#segment = this.#files.make(id, bytes, { pause }).catch((reason) => {
      if (reason instanceof StorageError) return null;
      throw reason;
    });
    this.#segment.catch(() => {}); // a bug is told to whoever takes the segment
  }

  /**
   * Hands over segment `id`, waiting for it or making it if need be: what was wrong when it was made in advance
   * may be over. One that is too small for an entry is thrown away and made anew.
   */
  async take(id: number, bytesMin: number, bytes: number): Promise<Segment> {
    this.begin(id, Math.max(bytes, bytesMin));
    const segment = await this.#finished();
    if (segment !== null && segment.bytes >= bytesMin) return segment;
    if (segment !== null) await this.#files.remove(segment);
    return this.#files.make(id, Math.max(bytes, bytesMin));
  }

  async discard(): Promise<void> {
    const segment = await this.#finished();
    if (segment !== null) await this.#files.remove(segment);
  }

  /** The next start removes what was made in advance. */
  async close(): Promise<void> {
    const segment = await this.#finished();
    await segment?.file.close().catch(() => {}); // nothing was stored in it
  }

  /** The segment, which is whoever asks's own from now on, as soon as it can be had. */
  async #finished(): Promise<Segment | null> {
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
