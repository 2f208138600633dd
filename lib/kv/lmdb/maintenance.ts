import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import type { Request } from '../../protocol/client/request.ts';
import { realDisk, removeFile, withStorageError } from '../../storage/fs/node-disk.ts';
import type { ManagedStorage, StorageUsage } from '../../storage/space/managed-storage.ts';
import { type FreeSpace, leavingSpace, noSpaceError } from '../../storage/space/volume.ts';
import type { CountedTable } from '../engine/counted-table.ts';
import type { WriteBackStore } from '../engine/write-back-store.ts';
import { estimateGrowth } from '../growth.ts';
import type { KvStateMachine } from '../state-machine.ts';
import type { ChangeLogLimits } from '../tables/change-log.ts';
import type { LmdbStore } from './store.ts';

const COPY_NAME = 'defrag.mdb';
/** The files of a defragmentation in progress. They are removed when the database is opened. */
export const COPY_NAMES = [COPY_NAME, `${COPY_NAME}-lock`] as const;

/** The copy is synced in steps of this size, so that log syncs do not queue behind it. */
const SYNC_BYTES = 4 << 20;
/** A defragmentation is abandoned once the writes that wait for it take this much memory. */
const BUFFERED_BYTES_MAX = 64 << 20;
/** The space that a defragmentation needs in addition to the pages of the tables. */
const COPY_OVERHEAD_BYTES = 512 << 10;
/** The ratio of the pages that flushed rows occupy to the size of the rows, in the worst case. */
const PAGE_OVERHEAD = 2;

export type OpenFile = {
  readonly file: LmdbStore;
  /** The write-back cache in front of `file`. */
  readonly tables: WriteBackStore;
  readonly stateMachine: KvStateMachine;
  /** The table of keys, if its size is counted. */
  readonly keys: CountedTable | null;
};

/** Unwinds maintenance that must give way to other work. */
class Interrupted extends Error {}

/** Measures the LMDB file and reclaims its space. It also serializes all work on the whole file. */
export class LmdbMaintenance implements ManagedStorage {
  readonly #path: string;
  readonly #volume: FreeSpace | undefined;
  readonly #getOpenFile: () => OpenFile | null;
  /** Settles when the last exclusive job has ended. Null if there is none. */
  #lastJob: Promise<unknown> | null = null;
  #maintenance: Promise<unknown> = Promise.resolve();
  /** The number of reasons for which maintenance must stop. */
  #interruptions = 0;
  #copyBytes = 0;
  #historyBytesMax = Number.POSITIVE_INFINITY;

  constructor(path: string, volume: FreeSpace | undefined, getOpenFile: () => OpenFile | null) {
    this.#path = path;
    this.#volume = volume;
    this.#getOpenFile = getOpenFile;
  }

  get usage(): StorageUsage | null {
    const openFile = this.#getOpenFile();
    if (openFile === null) return null;
    const { bufferedBytes, journalBytes, hasUnflushedDeletes } = openFile.tables;
    const unflushedBytes = bufferedBytes + journalBytes * PAGE_OVERHEAD;
    const copyBytes = this.#copyBytes;
    return { ...openFile.file.measure(), unflushedBytes, copyBytes, hasUnflushedDeletes };
  }

  get storedBytes(): number | null {
    return this.#getOpenFile()?.keys?.bytes ?? null;
  }

  estimateGrowth(request: Request): number {
    return estimateGrowth(request, (key) => this.#getOpenFile()?.keys?.rowBytes(key) ?? 0);
  }

  limitHistory(bytes: number): void {
    this.#historyBytesMax = bytes;
  }

  /** Returns limits for the change log that follow later calls to `limitHistory`. */
  capHistory({ revs, bytes }: ChangeLogLimits): ChangeLogLimits {
    const getBytes = (): number => Math.min(bytes, this.#historyBytesMax);
    return {
      revs,
      get bytes() {
        return getBytes();
      },
    };
  }

  async flush(): Promise<void> {
    await this.#maintain(async ({ tables, stateMachine }) => {
      const { changeLog } = stateMachine.context.database.state;
      let previousBytes: number;
      do {
        previousBytes = changeLog.bytes;
        // An empty batch makes the next write-back trim a part of the change log.
        stateMachine.apply([]);
        await tables.checkpoint(() => {}, this.#pause);
        await this.#pause();
      } while (changeLog.bytes > this.#historyBytesMax && changeLog.bytes < previousBytes);
    });
  }

  /**
   * New writes stay in memory while the file is copied, so both files hold the same rows when one is
   * renamed over the other. Either is therefore valid after a process crash. After a host crash, the
   * shutdown marker makes the node rebuild the database, as it always does.
   */
  defragment(): Promise<boolean> {
    return this.#maintain(({ file, tables }) =>
      tables.freeze(async () => {
        const bytes = file.measure().usedBytes + COPY_OVERHEAD_BYTES;
        if (this.#volume?.ensureFree(bytes, 'database') === false) {
          throw noSpaceError(`copy the ${bytes} bytes in use of ${this.#path}`, this.#volume);
        }
        const directory = dirname(this.#path);
        // The last close of a large file frees its blocks, which must not block the event loop.
        const oldFile = await withStorageError('open', this.#path, open(this.#path, 'r'));
        try {
          await this.#writeCopy(file, tables);
          await file.switchTo(join(directory, COPY_NAME));
          // A later clean shutdown marks the new file as valid, so its name must be durable.
          await realDisk(directory).syncDirectory();
        } finally {
          for (const name of COPY_NAMES) await removeFile(join(directory, name));
          await oldFile.close();
          this.#copyBytes = 0;
        }
      }, this.#pause),
    );
  }

  async #writeCopy(file: LmdbStore, tables: WriteBackStore): Promise<void> {
    const disk = realDisk(dirname(this.#path));
    const copy = await (this.#volume ? leavingSpace(disk, this.#volume) : disk).create(COPY_NAME);
    try {
      let syncedBytes = 0;
      await file.copy(async (bytes) => {
        if (this.#interruptions > 0 || tables.bufferedBytes > BUFFERED_BYTES_MAX) {
          throw new Interrupted();
        }
        copy.write(this.#copyBytes, [bytes]);
        this.#copyBytes += bytes.length;
        if (this.#copyBytes - syncedBytes < SYNC_BYTES) return;
        syncedBytes = this.#copyBytes;
        await copy.sync();
      });
      await copy.sync();
    } finally {
      await copy.close();
    }
  }

  /** Runs `job` after all earlier ones. If there are none, it starts synchronously. */
  exclusively<T>(job: () => Promise<T>): Promise<T> {
    const result = this.#lastJob ? this.#lastJob.then(job) : job();
    const release = (): void => {
      if (this.#lastJob === ended) this.#lastJob = null;
    };
    const ended = result.then(release, release);
    this.#lastJob = ended;
    return result;
  }

  /** Like `exclusively`, but interrupts maintenance instead of waiting for it to complete. */
  preempt<T>(job: () => Promise<T>): Promise<T> {
    this.#interruptions += 1;
    return this.exclusively(job).finally(() => {
      this.#interruptions -= 1;
    });
  }

  /** Interrupts maintenance permanently, and resolves once it no longer uses the files. */
  async stop(): Promise<void> {
    this.#interruptions += 1;
    await this.#maintenance;
  }

  /** Runs a maintenance job exclusively. Resolves to false if it was interrupted. */
  #maintain(job: (openFile: OpenFile) => Promise<void>): Promise<boolean> {
    return this.exclusively(async () => {
      const openFile = this.#getOpenFile();
      if (openFile === null || this.#interruptions > 0) return false;
      const result = job(openFile);
      this.#maintenance = result.catch(() => {}); // The error is handled below.
      try {
        await result;
        return true;
      } catch (error) {
        if (error instanceof Interrupted) return false;
        throw error;
      }
    });
  }

  readonly #pause = async (): Promise<void> => {
    await setImmediate();
    if (this.#interruptions > 0) throw new Interrupted();
  };
}
