/** Prepares the files of LMDB for use without giving up blocks that a full disk would not return. */
import {
  closeSync,
  existsSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { FILE_MODE, storageError } from '../../storage/fs/node-disk.ts';
import { findHeaderError, readMetaPage } from './file-checks.ts';
import { buildMetaPages } from './page-format.ts';

/** LMDB extends a shorter lock file with a hole, and uses a longer one for more readers. */
const LOCK_BYTES = 16 << 10;

/** Returns the names or paths of the lock file of a database file, and of its replacement. */
export function lockFilesOf(path: string): readonly [string, string] {
  return [`${path}-lock`, `${path}-lock.tmp`];
}

/**
 * Gives a database file that is not open a lock file whose blocks are allocated. LMDB maps that file,
 * so it would die with SIGBUS on a full disk.
 *
 * A new file is preferred, because LMDB identifies an open database by its lock file, and a thread that
 * was terminated leaves its database open. On a full disk, LMDB reinitializes the old file instead.
 *
 * @throws {StorageError} FULL or IO.
 */
export function prepareLockFile(path: string): void {
  const [lock, temporary] = lockFilesOf(path);
  try {
    rmSync(temporary, { force: true });
    writeFileSync(temporary, Buffer.alloc(LOCK_BYTES), { mode: FILE_MODE });
    renameSync(temporary, lock);
  } catch (cause) {
    const error = storageError('create', lock, cause);
    if (error.code !== 'FULL') throw error;
    rmSync(temporary, { force: true });
    if (!existsSync(lock)) throw error;
    // A copy-on-write file system needs space even to overwrite, and this way it returns an error.
    overwriteStart(lock, (fd) => {
      const byte = Buffer.alloc(1);
      readSync(fd, byte, 0, 1, 0);
      return byte;
    });
  }
}

/**
 * Turns a database file that is not open into an empty database, whose later writes reuse its blocks.
 *
 * @returns false if the file is missing, or does not start like a database.
 * @throws {StorageError} FULL or IO.
 */
export function clearInPlace(path: string): boolean {
  if (!statSync(path, { throwIfNoEntry: false })?.size || findHeaderError(path)) return false;
  overwriteStart(path, () =>
    buildMetaPages(readMetaPage(path), { root: null, tables: 0, pages: 0 }),
  );
  return true;
}

function overwriteStart(path: string, getBytes: (fd: number) => Buffer): void {
  try {
    const fd = openSync(path, 'r+');
    try {
      const bytes = getBytes(fd);
      writeSync(fd, bytes, 0, bytes.length, 0);
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    throw storageError('write', path, error);
  }
}
