/** Prepares, clears and shrinks the files of LMDB in place, because a full disk would not return their blocks. */

import {
  existsSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { truncate } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { withFile } from '../../storage/fs/files.ts';
import { FILE_MODE, realDisk, storageError, withStorageError } from '../../storage/fs/node-disk.ts';
import { type FreeSpace, isFull, RESERVE_BYTES } from '../../storage/space/volume.ts';
import { copyFile } from './compacting-copy.ts';
import { findHeaderError, openDescriptor, readAt, readMetaPage } from './file-checks.ts';
import { HISTORY_TABLES, measureContents } from './file-contents.ts';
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
    overwriteStart(lock, (fd) => readAt(fd, 0, 1));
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
    using file = openDescriptor(path, 'r+');
    const bytes = getBytes(file.fd);
    writeSync(file.fd, bytes, 0, bytes.length, 0);
  } catch (error) {
    throw storageError('write', path, error);
  }
}

/** The types of btrfs and ZFS, which need as much space to overwrite a file as to copy it. */
const COPY_ON_WRITE_TYPES = [0x9123_683e, 0x2fc1_2fc1];
/** On a disk that is short of space, a history above this part of the data exceeds its share. */
const HISTORY_RATIO_MAX = 1 / 2;

/**
 * Compacts a database file over itself, if the disk has room for a copy only afterwards. A running
 * node reclaims space by copying, and its budget keeps room for that. A file from a larger disk or
 * from an older release may fill that room with history and free pages.
 *
 * The file must not be open, and its shutdown marker must make the node discard it after a crash.
 * It is therefore left as it is unless `canRebuild` confirms that its replacement is intact.
 *
 * @throws {StorageError} CORRUPT or IO.
 */
export async function shrinkInPlace(
  path: string,
  volume: FreeSpace,
  canRebuild: () => Promise<boolean>,
): Promise<void> {
  const free = volume.freeBytes - RESERVE_BYTES;
  const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  // A full disk may not return the blocks that the file gives up.
  const contents = free >= fileBytes || isFull(volume) ? null : await measureContents(path);
  if (contents === null || COPY_ON_WRITE_TYPES.includes(statfsSync(path).type)) return;
  const live = contents.data + contents.journal;
  const used = live + contents.history;
  if (free >= used) return;
  const keepsHistory = fitsCopyAfterShrinking(used, fileBytes, volume);
  const helps =
    keepsHistory ||
    (fitsCopyAfterShrinking(live, fileBytes, volume) &&
      contents.history > live * HISTORY_RATIO_MAX);
  if (helps && (await canRebuild())) await overwrite(path, keepsHistory ? [] : HISTORY_TABLES);
}

/** Whether the disk has room for a copy of a file once `shrinkInPlace` has left `bytes` of it. */
export function fitsCopyAfterShrinking(
  bytes: number,
  fileBytes: number,
  volume: FreeSpace,
): boolean {
  return !isFull(volume) && 2 * bytes <= volume.freeBytes - RESERVE_BYTES + fileBytes;
}

/** Compacts a file over itself. The copy keeps the order of the pages, so it overwrites only those it has read. */
async function overwrite(path: string, emptied: readonly string[]): Promise<void> {
  let at = 0;
  await withFile(realDisk(dirname(path)), basename(path), (file) => {
    const write = async (bytes: Uint8Array): Promise<void> => {
      file.write(at, [bytes]);
      at += bytes.length;
    };
    return copyFile({ path }, write, emptied);
  });
  await withStorageError('truncate', path, truncate(path, at));
}
