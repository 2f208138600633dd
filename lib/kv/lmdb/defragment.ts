import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { realDisk, removeFile, withStorageError } from '../../storage/fs/node-disk.ts';
import {
  type FreeSpace,
  HEADROOM_BYTES,
  leavingSpace,
  noSpaceError,
} from '../../storage/space/volume.ts';
import { formatBytes } from '../../util/bytes.ts';
import { lockFilesOf, prepareLockFile } from './in-place.ts';
import { Interrupted } from './maintenance.ts';
import { LmdbStore } from './store.ts';

const COPY_NAME = 'defrag.mdb';
/** The files of a defragmentation in progress. They are removed when the database is opened. */
export const COPY_NAMES = [COPY_NAME, ...lockFilesOf(COPY_NAME)] as const;

/** The copy is synced in steps of this size, so that log syncs do not queue behind it. */
const SYNC_BYTES = 4 << 20;
/** A defragmentation is abandoned once the writes that the copy lacks take this much memory. */
const BACKLOG_BYTES_MAX = 128 << 20;
/** The approximate memory for one write in the backlog, in addition to its key and value. */
const WRITE_OVERHEAD_BYTES = 256;
/** The limits of one step of catching up. They exceed what one write-back adds. */
const STEP_WRITES = 1536;
const STEP_BYTES = 4 << 20;

type Write = { readonly table: string; readonly key: Buffer; readonly value: Buffer | null };

/**
 * Replaces an LMDB file with a repacked copy, while writes continue. The writes that arrive during
 * the copy are repeated on it, so both files hold the same rows when one is renamed over the other.
 * Either is therefore valid after a process crash. After a host crash, the shutdown marker makes
 * the node rebuild the database, as it always does.
 */
export class Defragmentation {
  /** The size of the copy so far. */
  copyBytes = 0;
  readonly #file: LmdbStore;
  readonly #path: string;
  readonly #volume: FreeSpace | undefined;
  readonly #throwIfAborted: () => void;
  readonly #backlog: Write[] = [];
  #backlogBytes = 0;

  constructor(
    file: LmdbStore,
    path: string,
    volume: FreeSpace | undefined,
    isInterrupted: () => boolean,
  ) {
    this.#file = file;
    this.#path = path;
    this.#volume = volume;
    this.#throwIfAborted = () => {
      const hasFailedWrite = file.observer === null;
      if (isInterrupted() || hasFailedWrite || this.#backlogBytes > BACKLOG_BYTES_MAX)
        throw new Interrupted();
    };
  }

  /** @throws {Interrupted} also if writes arrive too fast; {StorageError} FULL, IO or CORRUPT. */
  async run(): Promise<void> {
    const { usedBytes, sparseBytes } = this.#file.measure();
    const bytes = usedBytes - sparseBytes;
    this.#requireSpace(bytes, `copy the ${formatBytes(bytes)} in use of ${this.#path}`);
    const directory = dirname(this.#path);
    // The last close of a large file frees its blocks, which must not block the event loop.
    const oldFile = await withStorageError('open', this.#path, open(this.#path, 'r'));
    try {
      await this.#writeCopy();
      await this.#switchToCopy();
      // A later clean shutdown marks the new file as valid, so its name must be durable.
      await realDisk(directory).syncDirectory();
    } finally {
      this.#file.observer = null;
      for (const name of COPY_NAMES) await removeFile(join(directory, name));
      await oldFile.close();
    }
  }

  async #writeCopy(): Promise<void> {
    const disk = realDisk(dirname(this.#path));
    const copy = await (this.#volume ? leavingSpace(disk, this.#volume) : disk).create(COPY_NAME);
    try {
      let syncedBytes = 0;
      this.#file.observer = (table, key, value) => this.#record(table, key, value);
      const write = async (position: number, bytes: Uint8Array): Promise<void> => {
        copy.write(position, [bytes]);
        this.copyBytes += bytes.length;
        if (this.copyBytes - syncedBytes < SYNC_BYTES) return;
        syncedBytes = this.copyBytes;
        await copy.sync();
      };
      await this.#file.repack(write, this.#throwIfAborted);
      await copy.sync();
    } finally {
      await copy.close();
    }
  }

  #record(table: string, key: Uint8Array, value: Uint8Array | null): void {
    // Past the limit, the next step ends the defragmentation.
    if (this.#backlogBytes > BACKLOG_BYTES_MAX) return;
    const write = { table, key: Buffer.from(key), value: value && Buffer.from(value) };
    this.#backlog.push(write);
    this.#backlogBytes += sizeOf(write);
  }

  async #switchToCopy(): Promise<void> {
    const path = join(dirname(this.#path), COPY_NAME);
    prepareLockFile(path);
    const copy = new LmdbStore(path, () => {});
    try {
      do {
        await setImmediate();
        this.#throwIfAborted();
        this.#repeatSomeWrites(copy);
      } while (this.#backlog.length > 0);
      this.#file.switchTo(copy);
      this.#file.observer = null;
    } finally {
      await copy.close();
    }
  }

  #repeatSomeWrites(copy: LmdbStore): void {
    let [count, bytes] = [0, 0];
    for (; count < Math.min(STEP_WRITES, this.#backlog.length) && bytes < STEP_BYTES; count += 1) {
      bytes += sizeOf(this.#backlog[count] as Write);
    }
    if (count === 0) return;
    this.#requireSpace(bytes, `update the copy of ${this.#path}`);
    this.#backlogBytes -= bytes;
    // Only the last write of a row is repeated. Within one transaction, LMDB would keep the overflow
    // pages of an earlier value for a shorter one.
    const latest = new Map<string, Write>();
    for (const write of this.#backlog.splice(0, count)) {
      latest.set(`${write.table}/${write.key.toString('latin1')}`, write);
    }
    const writes = [...latest.values()].map((write) => {
      return { ...write, table: copy.open(write.table) };
    });
    copy.transaction(() => {
      for (const { table, key, value } of writes) {
        if (value) table.put(key, value);
        else table.remove(key);
      }
    });
  }

  #requireSpace(bytes: number, action: string): void {
    if (this.#volume && this.#volume.freeBytes < bytes + HEADROOM_BYTES) {
      throw noSpaceError(action, this.#volume);
    }
  }
}

function sizeOf({ key, value }: Write): number {
  return WRITE_OVERHEAD_BYTES + key.length + (value?.length ?? 0);
}
