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

/** The database in one LMDB file of a directory, beside the stamp that says how it was left. */
export class LmdbDatabaseFile implements DatabaseFile {
  readonly #directory: string;
  readonly #cache: PageCacheId;
  readonly #limits: KvLimits;
  #open: OpenFile | null = null;

  constructor(directory: string, cache: PageCacheId, limits: KvLimits) {
    this.#directory = directory;
    this.#cache = cache;
    this.#limits = limits;
  }

  /** @throws {StorageError} CORRUPT if it cannot be read, FULL, IO. */
  async open(): Promise<KvStateMachine> {
    const marker = await this.#markOpening();
    // Nobody else holds the directory, so its locks are those of the dead.
    await removeFile(join(this.#directory, `${FILE_NAME}-lock`));
    const file = new MarkedLmdbStore(this.#directory, marker);
    const tables = new WriteBackStore(file);
    try {
      const stateMachine = openKvStateMachine(tables, this.#limits);
      await writeMarker(realDisk(this.#directory), { ...marker, state: 'open' });
      this.#open = { file, tables, stateMachine };
      return stateMachine;
    } catch (error) {
      await file.abandon();
      throw error;
    }
  }

  async copy(write: WriteBytes): Promise<SnapshotPoint> {
    const { file, tables, stateMachine } = this.#opened();
    const { applied: index, appliedTerm: term, rev } = stateMachine;
    const copying = await tables.checkpoint(() => ({ done: file.copy(write) }), setImmediate);
    await copying.done;
    return { applied: { index, term }, rev };
  }

  async replace(content: AsyncIterable<Uint8Array>): Promise<KvStateMachine> {
    // From here on until it is whole, a start would throw it away.
    await this.#markOpening();
    await this.#opened().file.abandon();
    this.#open = null;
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

  /** On disk before LMDB writes anything: a mark of a clean close must not outlive what it vouches for. */
  async #markOpening(): Promise<ShutdownMarker> {
    const marker: ShutdownMarker = { format: FORMAT, ...this.#cache, state: 'opening' };
    await writeMarker(realDisk(this.#directory), marker);
    return marker;
  }

  #opened(): OpenFile {
    assert(this.#open !== null, 'the database must be open');
    return this.#open;
  }
}

type OpenFile = {
  readonly file: MarkedLmdbStore;
  /** What of `file` is still in memory lies before it. */
  readonly tables: WriteBackStore;
  readonly stateMachine: KvStateMachine;
};

/** The LMDB file of an image, which leaves a mark when it is closed in order. */
class MarkedLmdbStore extends LmdbStore {
  readonly #directory: string;
  readonly #marker: ShutdownMarker;
  #isAbandoned = false;

  constructor(directory: string, marker: ShutdownMarker) {
    super(join(directory, FILE_NAME), () => removeMarker(directory));
    this.#directory = directory;
    this.#marker = marker;
  }

  /** Syncs in the background, which may take seconds; until then the image counts as not closed. */
  override async close(): Promise<void> {
    // What lies there now is another file, maybe half of one.
    if (this.#isAbandoned) return;
    await super.close();
    // No stamp: damage was found, and there is nothing to vouch for.
    if (!existsSync(join(this.#directory, MARKER_NAME))) return;
    const disk = realDisk(this.#directory);
    await withFile(disk, FILE_NAME, async (file) => {
      try {
        await file.sync();
      } catch (error) {
        // The disk has lost some of it, and the page cache may forget that at any time.
        removeMarker(this.#directory);
        throw error;
      }
    });
    await writeMarker(disk, { ...this.#marker, state: 'closed' });
  }

  /** Closes what could not be made use of, or is not needed any more. */
  abandon(): Promise<void> {
    this.#isAbandoned = true;
    return super.close();
  }
}

/** Makes the next start rebuild the image. */
function removeMarker(directory: string): void {
  try {
    rmSync(join(directory, MARKER_NAME), { force: true });
  } catch {
    // The error that is on its way tells the operator about the damage in any case.
  }
}
