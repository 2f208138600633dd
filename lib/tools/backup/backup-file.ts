import { randomUUID } from 'node:crypto';
import {
  createWriteStream,
  existsSync,
  globSync,
  linkSync,
  lstatSync,
  mkdtempSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { acquireLock, LOCK_FILE, lockHolder, releaseLock } from '../../storage/data-dir/lock.ts';
import {
  realDisk,
  storageError,
  syncDirectory,
  withStorageErrorSync,
} from '../../storage/fs/node-disk.ts';
import { type SnapshotSource, writeSnapshot } from '../../storage/snapshot/content.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { attempt } from '../../util/attempt.ts';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import { hideDirectory } from '../../util/git-ignore.ts';

const WORK_PREFIX = '.raftmq-backup-';
const SNAPSHOT_NAME = 'snapshot';
/** A work directory that was never locked counts as abandoned at this age. */
const UNLOCKED_MS_MAX = 60_000;

/**
 * A backup file that is being created. Its data is written in a private work directory next to it,
 * and it gets its name only when it is complete and durable. The directory has a unique name, so it
 * blocks no other run, and it is locked, so a later run can detect that it was abandoned.
 */
export class BackupFile implements Disposable {
  readonly workDirectory: string;
  readonly #path: string;
  readonly #isTemporary: boolean;
  #lock: number | null = null;

  private constructor(path: string, isTemporary: boolean) {
    this.#path = path;
    this.#isTemporary = isTemporary;
    try {
      this.workDirectory = mkdtempSync(join(dirname(path), WORK_PREFIX));
    } catch (error) {
      throw isTemporary ? temporaryFileError(error) : storageError('create', path, error);
    }
  }

  /**
   * @param out The path of the file, or null for a temporary file that is never published.
   * @throws {StorageError} if the file exists or its directory is not writable.
   */
  static async create(out: string | null): Promise<BackupFile> {
    const path = resolve(out ?? join(tmpdir(), `${randomUUID()}.backup`));
    checkNotExists(path);
    removeAbandonedWork(dirname(path));
    const file = new BackupFile(path, out === null);
    hideDirectory(file.workDirectory);
    try {
      file.#lock = await acquireLock(file.workDirectory);
    } catch (error) {
      // Backups often go to network file systems, some of which have no locks.
      if (error instanceof StorageError && error.code !== 'FULL') return file;
      file[Symbol.dispose]();
      throw error;
    }
    return file;
  }

  /** The path of the data until `publish`. */
  get workPath(): string {
    return join(this.workDirectory, SNAPSHOT_NAME);
  }

  /** Fails before anything is written if the disk cannot hold `bytes`. */
  checkSpace(bytes: number): void {
    const { bavail, bfree, frsize, blocks } = statfsSync(this.workDirectory);
    const free = (process.getuid?.() === 0 ? bfree : bavail) * frsize;
    // Some FUSE file systems report no size at all.
    if (blocks === 0 || free >= bytes) return;
    const alternative = this.#isTemporary ? 'set TMPDIR to a directory' : 'specify a path';
    throw new StorageError(
      'FULL',
      `cannot create ${this.#path}: the backup needs ${formatBytes(bytes)}, but the disk has ` +
        `${formatBytes(free)} free; free up space, or ${alternative} on another disk`,
    );
  }

  /** Writes the data, replacing that of an earlier call. The file does not exist until `publish`. */
  write(source: SnapshotSource): Promise<SnapshotMetadata> {
    return writeSnapshot(realDisk(this.workDirectory), SNAPSHOT_NAME, source);
  }

  /** Copies a stream into a temporary file, without checking it. */
  async receive(input: Readable): Promise<void> {
    await pipeline(input, createWriteStream(this.workPath)).catch((error: unknown) => {
      throw temporaryFileError(error);
    });
  }

  /** Gives the file its name. A link, unlike a rename, fails if the name was taken meanwhile. */
  async publish(): Promise<void> {
    try {
      linkSync(this.workPath, this.#path);
    } catch {
      checkNotExists(this.#path);
      // The file system has no hard links.
      withStorageErrorSync('create', this.#path, () => renameSync(this.workPath, this.#path));
    }
    await syncDirectory(dirname(this.#path));
  }

  [Symbol.dispose](): void {
    if (this.#lock !== null) releaseLock(this.#lock);
    this.#lock = null;
    rmSync(this.workDirectory, { recursive: true, force: true, maxRetries: 3 });
  }
}

function temporaryFileError(cause: unknown): StorageError {
  const message =
    `cannot create a temporary file for the backup in ${tmpdir()}: ` +
    `${(cause as Error).message}; set TMPDIR to a writable directory with room for the backup`;
  return new StorageError(storageError('create', tmpdir(), cause).code, message, { cause });
}

function checkNotExists(path: string): void {
  // If the path is unusable, creating the file reports that.
  if (attempt(() => lstatSync(path)) === null) return;
  throw new StorageError('IO', `${path} already exists: specify another path, or move it away`);
}

/** Frees the space of runs that were killed. Failures are ignored, since this is only a cleanup. */
function removeAbandonedWork(parent: string): void {
  for (const name of globSync(`${WORK_PREFIX}${'[0-9A-Za-z]'.repeat(6)}`, { cwd: parent })) {
    const path = join(parent, name);
    // The directory may belong to another user, or another run may have just removed it.
    attempt(() => isAbandoned(path) && rmSync(path, { recursive: true }));
  }
}

function isAbandoned(directory: string): boolean {
  const lock = join(directory, LOCK_FILE);
  // A run writes its pid only once it holds the lock.
  const wasLocked = existsSync(lock) && statSync(lock).size > 0;
  const isOld = Date.now() - statSync(directory).mtimeMs > UNLOCKED_MS_MAX;
  return (wasLocked || isOld) && lockHolder(directory) === null;
}
