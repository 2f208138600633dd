/** The database on disk: LMDB's tables (store.ts), and the code that verifies, copies and repacks its file. */

import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import type { Disk } from '../../storage/fs/disk.ts';
import { realDisk, removeFile } from '../../storage/fs/node-disk.ts';
import { type FreeSpace, isFull } from '../../storage/space/volume.ts';
import type { SnapshotPoint } from '../../storage/state-machine.ts';
import { assert } from '../../util/assert.ts';
import type { StorageError } from '../../util/errors.ts';
import { DEFAULT_LIMITS, WriteBackStore } from '../engine/write-back-store.ts';
import { KEY_DRAFT_MERGER } from '../keys/key-table.ts';
import type { DatabaseFile, WriteBytes } from '../snapshot-support.ts';
import type { KvLimits, KvStateMachine } from '../state-machine.ts';
import { CrashDetectingStore } from './crash-detecting-store.ts';
import { COPY_NAMES, Defragmentation } from './defragment.ts';
import { clearInPlace, prepareLockFile, shrinkInPlace } from './in-place.ts';
import { holdsData, LmdbMaintenance, type OpenFile } from './maintenance.ts';
import type { PageCacheId } from './page-cache.ts';
import { discardMarker, FORMAT, type ShutdownMarker, writeMarker } from './shutdown-marker.ts';
import { verifyAndMeasure } from './verify-file.ts';

export const FILE_NAME = 'data.mdb';

export type SpaceOptions = {
  /** The disk of the directory. If omitted, the database writes without checking for space. */
  readonly volume?: FreeSpace;
  /**
   * Whether that disk was full when the node started. A rebuild then keeps the blocks of the file, because
   * the program that filled the disk may be about to take those that recovery has freed since.
   */
  readonly wasFull?: boolean;
  /** Whether to keep the total size of the keys and values, which a quota needs. */
  readonly countsStoredBytes?: boolean;
  /** The memory for recent writes, which is also the size limit of their journal. */
  readonly memtableBytes?: number;
  /**
   * Verifies the snapshot that a rebuild would need. It reads the whole file, so it is called only
   * before the database is discarded or overwritten. If omitted, the log must start at entry 1.
   */
  readonly findSnapshotError?: () => Promise<StorageError | null>;
};

/**
 * Manages the LMDB file in a directory, and the shutdown marker that records how it was last
 * closed.
 */
export class LmdbDatabaseFile implements DatabaseFile {
  readonly #directory: string;
  /** Created once, so that writes fail if the directory is replaced later (see `realDisk`). */
  readonly #disk: Disk;
  readonly #pageCacheId: PageCacheId;
  readonly #limits: KvLimits;
  readonly #space: SpaceOptions;
  readonly storage: LmdbMaintenance;
  #openFile: OpenFile<CrashDetectingStore> | null = null;
  /** Whether the file was discarded in place, and keeps its blocks for a snapshot. */
  #isCleared = false;

  constructor(directory: string, cache: PageCacheId, limits: KvLimits, space: SpaceOptions = {}) {
    this.#directory = directory;
    this.#disk = realDisk(directory);
    this.#pageCacheId = cache;
    this.#space = space;
    const path = join(directory, FILE_NAME);
    this.storage = new LmdbMaintenance(
      () => this.#openFile,
      (isInterrupted) =>
        new Defragmentation(this.#requireOpenFile().file, path, space.volume, isInterrupted),
    );
    this.#limits = limits;
  }

  /** @throws {StorageError} CORRUPT if the file cannot be read; FULL or IO on a disk error. */
  async open(): Promise<KvStateMachine> {
    for (const name of COPY_NAMES) await removeFile(join(this.#directory, name));
    const marker = await this.#markOpening();
    const path = join(this.#directory, FILE_NAME);
    const canRebuild = async (): Promise<boolean> => !(await this.#space.findSnapshotError?.());
    if (this.#space.volume && !this.#isCleared)
      await shrinkInPlace(path, this.#space.volume, canRebuild);
    const rowBytes = await verifyAndMeasure({ path });
    prepareLockFile(path);
    const file = new CrashDetectingStore(this.#disk, FILE_NAME, marker, {
      volume: this.#space.volume,
      rowBytesOf: (table) => (holdsData(table) ? (rowBytes.get(table) ?? 0) : null),
    });
    const { volume, memtableBytes: generationBytes = DEFAULT_LIMITS.generationBytes } = this.#space;
    const limits = { ...DEFAULT_LIMITS, generationBytes };
    const tables = new WriteBackStore(file, limits, volume, setImmediate);
    try {
      for (const _ of file.addChecksums()) await file.pause();
      await tables.prepare('keys', KEY_DRAFT_MERGER, setImmediate);
      const { stateMachine, keys } = this.storage.openStateMachine(
        tables,
        this.#limits,
        this.#space.countsStoredBytes === true,
      );
      await keys?.count(setImmediate);
      if (keys) for (const _ of stateMachine.accounting.count()) await setImmediate();
      await writeMarker(this.#disk, { ...marker, state: 'open' });
      this.#openFile = { file, tables, stateMachine, keys };
      return stateMachine;
    } catch (error) {
      await file.abandon();
      throw error;
    }
  }

  /** Discards the contents of a file that is not open. On a full disk, the files keep their blocks. */
  async discard(): Promise<void> {
    const path = join(this.#directory, FILE_NAME);
    if (this.#space.wasFull || isFull(this.#space.volume)) {
      await this.#markOpening();
      this.#isCleared = clearInPlace(path);
      if (this.#isCleared) return;
    }
    await removeFile(path);
    await discardMarker(this.#directory);
  }

  stopMaintenance(): Promise<void> {
    return this.storage.stop();
  }

  copy(write: WriteBytes): Promise<SnapshotPoint> {
    return this.storage.exclusively(async () => {
      const { file, tables, stateMachine } = this.#requireOpenFile();
      const start = (): { readonly done: Promise<SnapshotPoint> } => {
        const { applied: index, appliedTerm: term, rev } = stateMachine;
        return { done: file.copy(write).then(() => ({ applied: { index, term }, rev })) };
      };
      const { done } = await tables.checkpoint(start, () => file.pause());
      return done;
    });
  }

  replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    return this.storage.preempt(() => this.#replace(content));
  }

  async #replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    // If the process dies before the new file is complete, the marker makes the next start discard
    // it.
    await this.#markOpening();
    const previous = this.#requireOpenFile();
    this.#openFile = null;
    previous.tables.abandon();
    await previous.file.abandon();
    // LMDB ignores the rest of a longer file, and overwrites it as the database grows.
    const isInPlace = this.#isCleared || isFull(this.#space.volume);
    if (!isInPlace) await removeFile(join(this.#directory, FILE_NAME));
    const file = await (isInPlace ? this.#disk.open(FILE_NAME) : this.#disk.create(FILE_NAME));
    try {
      let at = 0;
      for await (const bytes of content) {
        file.write(at, [bytes]);
        at += bytes.length;
      }
    } finally {
      await file.close();
    }
    const stateMachine = await this.open();
    this.#isCleared = false;
    return stateMachine;
  }

  /**
   * Persists the `opening` state before LMDB writes anything, so that a `closed` marker never
   * describes a modified file.
   */
  async #markOpening(): Promise<ShutdownMarker> {
    const { boot, mount } = this.#pageCacheId;
    const marker: ShutdownMarker = { format: FORMAT, boot, mount, state: 'opening' };
    await writeMarker(this.#disk, marker);
    return marker;
  }

  #requireOpenFile() {
    assert(this.#openFile !== null, 'the database must be open');
    return this.#openFile;
  }
}
