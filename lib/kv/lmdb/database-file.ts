import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { withFile } from '../../storage/fs/files.ts';
import { realDisk, removeFile } from '../../storage/fs/node-disk.ts';
import type { SnapshotPoint } from '../../storage/state-machine.ts';
import { assert } from '../../util/assert.ts';
import { WriteBackStore } from '../engine/write-back-store.ts';
import type { DatabaseFile, WriteBytes } from '../snapshot-support.ts';
import { type KvLimits, type KvStateMachine, openKvStateMachine } from '../state-machine.ts';
import type { PageCacheId } from './page-cache.ts';
import { FORMAT, MARKER_NAME, type ShutdownMarker, writeMarker } from './shutdown-marker.ts';
import { LmdbStore } from './store.ts';

export const FILE_NAME = 'data.mdb';

/**
 * Manages the LMDB file in a directory, and the shutdown marker that records how it was last
 * closed.
 */
export class LmdbDatabaseFile implements DatabaseFile {
  readonly #directory: string;
  readonly #pageCacheId: PageCacheId;
  readonly #limits: KvLimits;
  #openFile: OpenFile | null = null;

  constructor(directory: string, cache: PageCacheId, limits: KvLimits) {
    this.#directory = directory;
    this.#pageCacheId = cache;
    this.#limits = limits;
  }

  /** @throws {StorageError} CORRUPT if the file cannot be read; FULL or IO on a disk error. */
  async open(): Promise<KvStateMachine> {
    const marker = await this.#markOpening();
    // This process owns the directory, so any lock file is stale.
    await removeFile(join(this.#directory, `${FILE_NAME}-lock`));
    const file = new MarkedLmdbStore(this.#directory, marker);
    const tables = new WriteBackStore(file);
    try {
      const stateMachine = openKvStateMachine(tables, this.#limits);
      await writeMarker(realDisk(this.#directory), { ...marker, state: 'open' });
      this.#openFile = { file, tables, stateMachine };
      return stateMachine;
    } catch (error) {
      await file.abandon();
      throw error;
    }
  }

  async copy(write: WriteBytes): Promise<SnapshotPoint> {
    const { file, tables, stateMachine } = this.#requireOpenFile();
    const { applied: index, appliedTerm: term, rev } = stateMachine;
    const copying = await tables.checkpoint(() => ({ done: file.copy(write) }), setImmediate);
    await copying.done;
    return { applied: { index, term }, rev };
  }

  async replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    // If the process dies before the new file is complete, the marker makes the next start discard
    // it.
    await this.#markOpening();
    await this.#requireOpenFile().file.abandon();
    this.#openFile = null;
    await removeFile(join(this.#directory, FILE_NAME));
    const file = await realDisk(this.#directory).create(FILE_NAME);
    try {
      let at = 0;
      for await (const bytes of content) {
        file.write(at, [bytes]);
        at += bytes.length;
      }
    } finally {
      await file.close();
    }
    return this.open();
  }

  /**
   * Persists the `opening` state before LMDB writes anything, so that a `closed` marker never
   * describes a modified file.
   */
  async #markOpening(): Promise<ShutdownMarker> {
    const marker: ShutdownMarker = { format: FORMAT, ...this.#pageCacheId, state: 'opening' };
    await writeMarker(realDisk(this.#directory), marker);
    return marker;
  }

  #requireOpenFile(): OpenFile {
    assert(this.#openFile !== null, 'the database must be open');
    return this.#openFile;
  }
}

type OpenFile = {
  readonly file: MarkedLmdbStore;
  /** The write-back cache in front of `file`. */
  readonly tables: WriteBackStore;
  readonly stateMachine: KvStateMachine;
};

/** An LMDB store that updates the shutdown marker when it is closed cleanly. */
class MarkedLmdbStore extends LmdbStore {
  readonly #directory: string;
  readonly #marker: ShutdownMarker;
  #isAbandoned = false;

  constructor(directory: string, marker: ShutdownMarker) {
    super(join(directory, FILE_NAME), () => removeMarker(directory));
    this.#directory = directory;
    this.#marker = marker;
  }

  /** Syncs the file, which may take seconds, and only then marks it as closed. */
  override async close(): Promise<void> {
    // The path may now refer to a different, incomplete file.
    if (this.#isAbandoned) return;
    await super.close();
    // The marker was removed because corruption was detected, so the file must stay untrusted.
    if (!existsSync(join(this.#directory, MARKER_NAME))) return;
    const disk = realDisk(this.#directory);
    await withFile(disk, FILE_NAME, async (file) => {
      try {
        await file.sync();
      } catch (error) {
        // Some data did not reach the disk, and the page cache may drop it at any time.
        removeMarker(this.#directory);
        throw error;
      }
    });
    await writeMarker(disk, { ...this.#marker, state: 'closed' });
  }

  /** Closes the file without syncing it or updating the marker. */
  abandon(): Promise<void> {
    this.#isAbandoned = true;
    return super.close();
  }
}

/** Removes the marker, which makes the next start rebuild the database. */
function removeMarker(directory: string): void {
  try {
    rmSync(join(directory, MARKER_NAME), { force: true });
  } catch {
    // The caller is about to throw an error that reports the corruption anyway.
  }
}
