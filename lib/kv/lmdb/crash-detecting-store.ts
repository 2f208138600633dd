import { close, existsSync, fdatasync, open } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Disk } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { withStorageError } from '../../storage/fs/node-disk.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { StorageError } from '../../util/errors.ts';
import { MARKER_NAME, recordDamage, type ShutdownMarker, writeMarker } from './shutdown-marker.ts';
import { LmdbStore, type StoreOptions } from './store.ts';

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

  /** Syncs the file. It opens the file each time, because a defragmentation replaces it. */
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

/** A transaction writes a few hundred kB, so one sync takes a few milliseconds. */
export const TRANSACTIONS_PER_SYNC = 8;

/**
 * Syncs a file in the background while it is being written, so that it has few dirty pages at any
 * time. Otherwise the kernel writes hundreds of megabytes back at once, and the syncs of the log
 * queue behind them for longer than an election timeout.
 *
 * Writes continue during a sync, so it does not leave a consistent file on disk.
 */
export class WritebackPacer {
  readonly #sync: () => Promise<void>;
  /** The sync in progress. The promise never rejects. */
  #syncing: Promise<void> | null = null;
  #unsyncedTransactions = 0;
  #isStopped = false;
  #failure: { readonly error: unknown } | null = null;

  constructor(sync: () => Promise<void>) {
    this.#sync = sync;
  }

  /** Counts a transaction, and starts a sync if one is due. */
  onWrite(): void {
    this.#unsyncedTransactions += 1;
    if (this.#isStopped || this.#unsyncedTransactions < TRANSACTIONS_PER_SYNC) return;
    this.#syncing ??= this.#run();
  }

  /**
   * Yields to the event loop, and waits for the sync in progress. A bulk writer calls this between
   * its steps, so that it does not outrun the disk.
   */
  pause(): Promise<void> {
    return this.#syncing ?? setImmediate();
  }

  /** @throws the error of an earlier sync, after which the file may have lost writes. */
  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }

  /** Resolves when no sync is in progress. No further one is started. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#syncing;
  }

  async #run(): Promise<void> {
    this.#unsyncedTransactions = 0;
    try {
      await this.#sync();
    } catch (error) {
      this.#failure = { error };
      this.#isStopped = true;
    }
    this.#syncing = null;
  }
}
