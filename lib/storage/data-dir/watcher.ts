import { fstatSync, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import { fileId, realDisk, withStorageErrorSync } from '../fs/node-disk.ts';
import { segmentId } from '../wal/segment.ts';
import { IDENTITY_FILE } from './identity.ts';
import { LOCK_FILE } from './lock.ts';

const CHECK_INTERVAL_MS = 1000;
/** The error codes of `stat` for a path that no longer exists. */
const MISSING_CODES: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ESTALE'];

/** The WAL directory, and the identity of each segment that the log has open in it. */
export class TrackedWalDisk {
  readonly disk: Disk;
  /** Maps the path of each segment to its `fingerprint`. */
  readonly segments = new Map<string, string>();

  constructor(path: string) {
    const disk = realDisk(path);
    const track = (name: string): void => {
      const file = join(path, name);
      if (segmentId(name) !== null) this.segments.set(file, readFingerprint(file));
    };
    this.disk = {
      ...disk,
      open: (name) =>
        disk.open(name).then((file) => {
          track(name);
          return file;
        }),
      rename: (from, to) => {
        this.segments.delete(join(path, from));
        return disk.rename(from, to).then(() => track(to));
      },
      remove: (name) => {
        this.segments.delete(join(path, name));
        return disk.remove(name);
      },
    };
  }
}

type WatchedPaths = Readonly<Record<'path' | 'walPath' | 'snapshotsPath', string>>;

/**
 * Detects that a running node's files were deleted, moved or replaced. Writes to an open file keep
 * succeeding in that case, although the next start would not find them.
 *
 * It polls, which adds nothing to the write path. Unlike `fs.watch`, polling also notices a moved
 * ancestor, a changed symlink and a new mount.
 */
export class DirectoryWatcher {
  readonly #lost = Promise.withResolvers<never>();
  /** Rejects with a StorageError once a file is lost. It never resolves. */
  readonly lost: Promise<never> = this.#lost.promise;
  readonly #root: string;
  /** Maps paths to their `fingerprint`, or to null if the node itself replaces the file. */
  readonly #fixedPaths: ReadonlyMap<string, string | null>;
  readonly #wal: TrackedWalDisk;
  #timer: NodeJS.Timeout | null = null;

  /** @param lock the file descriptor that holds the directory's lock. */
  constructor({ path, walPath, snapshotsPath }: WatchedPaths, lock: number, wal: TrackedWalDisk) {
    this.#root = path;
    this.#wal = wal;
    this.#fixedPaths = new Map([
      ...[path, walPath, snapshotsPath].map((each) => [each, readFingerprint(each)] as const),
      [join(path, LOCK_FILE), fingerprint(fstatSync(lock, { bigint: true }))],
      [join(path, IDENTITY_FILE), null],
    ]);
    this.#schedule();
  }

  close(): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = null;
  }

  /** Returns an error for the first file that is no longer in place, or null. */
  async findLoss(): Promise<StorageError | null> {
    for (const files of [this.#fixedPaths, this.#wal.segments]) {
      for (const [path, expected] of files) {
        const change = await findChange(path, expected);
        // Compaction may have removed the segment during the check.
        if (change === null || files.get(path) !== expected) continue;
        return new StorageError(
          'IO',
          `${path} was ${change} while the node was running, so the node has stopped: its writes ` +
            `would not survive a restart. If the original files still exist, move them back to ` +
            `${this.#root}. Otherwise remove this node from the cluster and add a new one, or ` +
            'restore a backup if it was the only node',
        );
      }
    }
    return null;
  }

  #schedule(): void {
    const check = async (): Promise<void> => {
      const error = await this.findLoss();
      if (this.#timer === null) return;
      if (error === null) this.#schedule();
      else this.#lost.reject(error);
    };
    this.#timer = setTimeout(check, CHECK_INTERVAL_MS).unref();
  }
}

async function findChange(path: string, expected: string | null): Promise<string | null> {
  try {
    const actual = fingerprint(await stat(path, { bigint: true }));
    return expected === null || actual === expected ? null : 'replaced';
  } catch (error) {
    // Other errors do not show that the file is gone, and a failing disk fails the next write.
    const isMissing = MISSING_CODES.includes((error as NodeJS.ErrnoException).code);
    return isMissing ? 'deleted or moved' : null;
  }
}

/**
 * Identifies a file. Segments and the lock file keep their size while the node runs, so the size
 * reveals a truncated segment, or a lock file that was overwritten with a stopped node's copy.
 */
function fingerprint(stats: Parameters<typeof fileId>[0]): string {
  return stats.isDirectory() ? fileId(stats) : `${fileId(stats)}:${stats.size}`;
}

function readFingerprint(path: string): string {
  return withStorageErrorSync('inspect', path, () => fingerprint(statSync(path, { bigint: true })));
}
