import { close, existsSync, fdatasync, open } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Disk } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { withStorageError } from '../../storage/fs/node-disk.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { StorageError } from '../../util/errors.ts';
import { recordDamage } from './damage-record.ts';
import { MARKER_NAME, type ShutdownMarker, writeMarker } from './shutdown-marker.ts';
import { LmdbStore, type StoreOptions } from './store.ts';
import { WritebackPacer } from './writeback-pacer.ts';

/**
 * An LMDB store whose shutdown marker says whether the file can be trusted. The marker is updated
 * on a clean close, and removed if the file is corrupt or a sync fails.
 */
export class CrashDetectingStore extends LmdbStore {
  readonly #disk: Disk;
  readonly #name: string;
  readonly #marker: ShutdownMarker;
  readonly #pacer = new WritebackPacer(() => this.#syncInBackground());
  #isAbandoned = false;

  constructor(disk: Disk, name: string, marker: ShutdownMarker, options?: StoreOptions) {
    super(join(disk.path, name), (reason) => recordDamage(disk.path, reason), options);
    this.#disk = disk;
    this.#name = name;
    this.#marker = marker;
  }

  /** @throws {StorageError} also if a background sync has failed. */
  override transaction(work: () => undefined, flush?: () => undefined): void {
    this.#pacer.throwIfFailed();
    super.transaction(work, flush);
    this.#pacer.onWrite();
  }

  /** See `WritebackPacer.pause`. */
  pause(): Promise<void> {
    return this.#pacer.pause();
  }

  /** Syncs the file, and only then marks it as closed. */
  override async close(): Promise<void> {
    // The path may now refer to a different, incomplete file.
    if (this.#isAbandoned) return;
    await this.#pacer.stop();
    await super.close();
    // The marker was removed because the file is damaged, so it must stay untrusted.
    if (!existsSync(join(this.#disk.path, MARKER_NAME))) return;
    await withFile(this.#disk, this.#name, (file) => this.#distrustOnError(file.sync()));
    await writeMarker(this.#disk, { ...this.#marker, state: 'closed' }).catch((error: unknown) => {
      // The marker still says `open`, which is safe: at worst, the next start rebuilds the file.
      if (!isNoSpaceError(error)) throw error;
    });
  }

  /** Closes the file without syncing it or updating the marker. */
  async abandon(): Promise<void> {
    this.#isAbandoned = true;
    await this.#pacer.stop();
    await super.close();
  }

  /** Opens the file each time, because a defragmentation replaces it. */
  async #syncInBackground(): Promise<void> {
    const path = join(this.#disk.path, this.#name);
    // Skipping a sync loses nothing, so a lack of file descriptors must not stop the node.
    const fd = await promisify(open)(path, 'r+').catch(() => null);
    if (fd === null) return;
    try {
      // A `FileHandle` would do, but that of Yarn's Plug'n'Play cannot sync.
      await this.#distrustOnError(withStorageError('sync', path, promisify(fdatasync)(fd)));
    } finally {
      await promisify(close)(fd);
    }
  }

  async #distrustOnError(sync: Promise<void>): Promise<void> {
    try {
      await sync;
    } catch (error) {
      // Some data did not reach the disk, and the page cache may drop it at any time.
      recordDamage(this.#disk.path, (error as Error).message);
      // Callers retry after FULL, because it means that nothing was lost. That does not hold here.
      throw isNoSpaceError(error) ? new StorageError('IO', error.message, { cause: error }) : error;
    }
  }
}
