import { closeSync, constants, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { IDENTITY_FILE } from '../../storage/data-dir/identity.ts';
import { LOCK_FILE } from '../../storage/data-dir/lock.ts';
import { FILE_MODE } from '../../storage/fs/node-disk.ts';

/** Linux's flag for a file without a name. Node.js does not export it. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;
/** The errors that show a failed, read-only or full file system, rather than a missing feature. */
const FAILURE_CODES: readonly unknown[] = ['EROFS', 'EIO', 'ENOSPC', 'EDQUOT', 'EUCLEAN', 'ESTALE'];

/**
 * Tries what a starting node does first, without changing the directory, and returns the error if
 * that fails. `access` is not enough: a file system that has shut down after a disk error still
 * reports its files as writable, and neither `access` nor `statfs` knows of user quotas.
 */
export function findWriteError(root: string): NodeJS.ErrnoException | null {
  const attempts = [
    ...[LOCK_FILE, IDENTITY_FILE].map((name) => () => closeSync(openSync(join(root, name), 'r+'))),
    () => writeUnnamedFile(root),
  ];
  for (const attempt of attempts) {
    try {
      attempt();
    } catch (error) {
      const systemError = error as NodeJS.ErrnoException;
      if (FAILURE_CODES.includes(systemError.code)) return systemError;
    }
  }
  return null;
}

/** Writes and syncs a file that never appears in the directory, and vanishes when it is closed. */
function writeUnnamedFile(directory: string): void {
  if (process.platform !== 'linux') return;
  const fd = openSync(directory, O_TMPFILE | constants.O_RDWR, FILE_MODE);
  try {
    writeSync(fd, Buffer.alloc(4096, 1));
    fdatasyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
