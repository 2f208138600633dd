import { StorageError } from '../../util/errors.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
import type { BackgroundTimer, Disk, DiskFile } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import { CHECK_MS } from '../space/intervals.ts';
import { type FreeSpace, RESERVE_BYTES } from '../space/volume.ts';
import { RESERVE_FILE } from './segment.ts';

/** Recovery treats this name like that of an unfinished segment. */
const TEMPORARY_NAME = `${RESERVE_FILE}.wal.tmp`;

/** Receives the error of each attempt to create a file that the log retries, or else null. */
export type AllocationListener = (file: 'segment' | 'reserve', error: StorageError | null) => void;

/**
 * A file that holds blocks for the log. When the disk has no space for a new segment, the file is
 * overwritten in place and renamed, so the node can still log deletes, votes and restarts. Its blocks
 * are never freed for that purpose, because another program could take them first.
 */
export class Reserve {
  readonly volume: FreeSpace;
  readonly #disk: Disk;
  readonly #timer: BackgroundTimer;
  readonly #onAllocation: AllocationListener | undefined;
  /** Each job expects that no other one renames the file. */
  readonly #jobs = new SerialQueue();
  /** True while the file is known to have its full size, or `refill` is working on that. */
  #isRefilled = false;
  #isClosed = false;
  #stopTimer = (): void => {};

  constructor(
    disk: Disk,
    volume: FreeSpace,
    timer: BackgroundTimer,
    onAllocation?: AllocationListener,
  ) {
    this.#disk = disk;
    this.volume = volume;
    this.#timer = timer;
    this.#onAllocation = onAllocation;
  }

  /** Gives the file its full size in the background, as soon as the disk has space. */
  refill(): void {
    if (this.#isRefilled) return;
    this.#isRefilled = true;
    this.#stopTimer();
    void this.#tryRefill();
  }

  /**
   * Lets `convert` overwrite the file and rename it. Returns null if the file has less than `bytesMin`.
   *
   * @param convert receives the open file, which it must close if it fails, and the file's size.
   */
  take<T>(
    bytesMin: number,
    convert: (file: DiskFile, bytes: number) => Promise<T>,
  ): Promise<T | null> {
    return this.#jobs.run(async () => {
      const bytes = await this.#measure(RESERVE_FILE);
      if (bytes < bytesMin) return null;
      this.#isRefilled = false;
      // A recycled segment must not get its old name back in a crash once it has been overwritten.
      await this.#disk.syncDirectory();
      return convert(await this.#disk.open(RESERVE_FILE), bytes);
    });
  }

  /** Removes a file of the log, or makes it the reserve if that is missing or too small. */
  recycle(name: string): Promise<void> {
    return this.#jobs.run(async () => {
      const bytes = await this.#measure(RESERVE_FILE);
      const isNeeded = bytes < RESERVE_BYTES && bytes < (await this.#measure(name));
      await (isNeeded ? this.#disk.rename(name, RESERVE_FILE) : this.#disk.remove(name));
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stopTimer();
    await this.#jobs.run(async () => {});
  }

  async #tryRefill(): Promise<void> {
    // The reserve leaves as much space as it takes, for the writes in progress.
    const hasSpace = this.volume.freeBytes >= 2 * RESERVE_BYTES;
    const error = hasSpace ? await this.#jobs.run(() => this.#replace()) : null;
    this.#onAllocation?.('reserve', error);
    if ((hasSpace && error === null) || this.#isClosed) return;
    this.#stopTimer();
    this.#stopTimer = this.#timer.after(CHECK_MS.busy, () => void this.#tryRefill());
  }

  /** Gives the file its full size, or returns why it cannot. A larger one is replaced too. */
  async #replace(): Promise<StorageError | null> {
    if (this.#isClosed) return null;
    try {
      if ((await this.#measure(RESERVE_FILE)) === RESERVE_BYTES) return null;
      const file = await this.#disk.create(TEMPORARY_NAME);
      try {
        file.write(0, [Buffer.alloc(RESERVE_BYTES)]);
        await file.sync();
      } finally {
        await file.close();
      }
      await this.#disk.rename(TEMPORARY_NAME, RESERVE_FILE);
      await this.#disk.syncDirectory();
      return null;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      // The log works without a reserve, and its own writes report a failing disk.
      await this.#disk.remove(TEMPORARY_NAME).catch(() => {});
      return error;
    }
  }

  /** Returns the size of a file, or 0 if it does not exist. */
  async #measure(name: string): Promise<number> {
    if (!(await this.#disk.list()).includes(name)) return 0;
    return withFile(this.#disk, name, (file) => file.size());
  }
}
