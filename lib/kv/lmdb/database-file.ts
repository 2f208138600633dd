import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { withFile } from '../../storage/fs/files.ts';
import { realDisk, removeFile } from '../../storage/fs/node-disk.ts';
import type { SnapshotPoint } from '../../storage/state-machine.ts';
import { assert } from '../../util/assert.ts';
import { StagedTables } from '../engine/write-back-store.ts';
import type { Image, WriteBytes } from '../snapshot-support.ts';
import { type KeyValueMachine, type MachineLimits, openMachine } from '../state-machine.ts';
import type { PageCache } from './page-cache.ts';
import { FORMAT, type ImageStamp, STAMP_NAME, writeStamp } from './shutdown-marker.ts';
import { LmdbTables } from './store.ts';

export const FILE_NAME = 'data.mdb';

/** The database in one LMDB file of a directory, beside the stamp that says how it was left. */
export class LmdbImage implements Image {
  readonly #directory: string;
  readonly #cache: PageCache;
  readonly #limits: MachineLimits;
  #open: Open | null = null;

  constructor(directory: string, cache: PageCache, limits: MachineLimits) {
    this.#directory = directory;
    this.#cache = cache;
    this.#limits = limits;
  }

  /** @throws {StorageError} CORRUPT if it cannot be read, FULL, IO. */
  async open(): Promise<KeyValueMachine> {
    const stamp = await this.#stampOpening();
    // Nobody else holds the directory, so its locks are those of the dead.
    await removeFile(join(this.#directory, `${FILE_NAME}-lock`));
    const file = new StampedTables(this.#directory, stamp);
    const tables = new StagedTables(file);
    try {
      const machine = openMachine(tables, this.#limits);
      await writeStamp(realDisk(this.#directory), { ...stamp, state: 'open' });
      this.#open = { file, tables, machine };
      return machine;
    } catch (reason) {
      await file.abandon();
      throw reason;
    }
  }

  async copy(write: WriteBytes): Promise<SnapshotPoint> {
    const { file, tables, machine } = this.#opened();
    const { applied: index, appliedTerm: term, rev } = machine;
    const copying = await tables.whole(() => ({ done: file.copy(write) }), setImmediate);
    await copying.done;
    return { applied: { index, term }, rev };
  }

  async replace(content: AsyncIterable<Uint8Array>): Promise<KeyValueMachine> {
    // From here on until it is whole, a start would throw it away.
    await this.#stampOpening();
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
  async #stampOpening(): Promise<ImageStamp> {
    const stamp: ImageStamp = { format: FORMAT, ...this.#cache, state: 'opening' };
    await writeStamp(realDisk(this.#directory), stamp);
    return stamp;
  }

  #opened(): Open {
    assert(this.#open !== null, 'the database is open');
    return this.#open;
  }
}

type Open = {
  readonly file: StampedTables;
  /** What of `file` is still in memory lies before it. */
  readonly tables: StagedTables;
  readonly machine: KeyValueMachine;
};

/** The LMDB file of an image, which leaves a mark when it is closed in order. */
class StampedTables extends LmdbTables {
  readonly #directory: string;
  readonly #stamp: ImageStamp;
  #isAbandoned = false;

  constructor(directory: string, stamp: ImageStamp) {
    super(join(directory, FILE_NAME), () => distrust(directory));
    this.#directory = directory;
    this.#stamp = stamp;
  }

  /** Syncs in the background, which may take seconds; until then the image counts as not closed. */
  override async close(): Promise<void> {
    // What lies there now is another file, maybe half of one.
    if (this.#isAbandoned) return;
    await super.close();
    // No stamp: damage was found, and there is nothing to vouch for.
    if (!existsSync(join(this.#directory, STAMP_NAME))) return;
    const disk = realDisk(this.#directory);
    await withFile(disk, FILE_NAME, async (file) => {
      try {
        await file.sync();
      } catch (reason) {
        // The disk has lost some of it, and the page cache may forget that at any time.
        distrust(this.#directory);
        throw reason;
      }
    });
    await writeStamp(disk, { ...this.#stamp, state: 'closed' });
  }

  /** Closes what could not be made use of, or is not needed any more. */
  abandon(): Promise<void> {
    this.#isAbandoned = true;
    return super.close();
  }
}

/** Makes the next start rebuild the image. */
function distrust(directory: string): void {
  try {
    rmSync(join(directory, STAMP_NAME), { force: true });
  } catch {
    // The error that is on its way tells the operator about the damage in any case.
  }
}
