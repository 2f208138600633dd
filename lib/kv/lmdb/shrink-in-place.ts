import { statfsSync, statSync } from 'node:fs';
import { truncate } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { withFile } from '../../storage/fs/files.ts';
import { realDisk, withStorageError } from '../../storage/fs/node-disk.ts';
import { type FreeSpace, isFull, RESERVE_BYTES } from '../../storage/space/volume.ts';
import { copyFile } from './compacting-copy.ts';
import { corruptionError } from './errors.ts';
import { HISTORY_TABLES, measureContents } from './file-contents.ts';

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
 *
 * @throws {StorageError} CORRUPT or IO.
 */
export async function shrinkInPlace(path: string, volume: FreeSpace): Promise<void> {
  const free = volume.freeBytes - RESERVE_BYTES;
  const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  // A full disk may not return the blocks that the file gives up.
  const contents = free >= fileBytes || isFull(volume) ? null : await measureContents(path);
  if (contents === null || COPY_ON_WRITE_TYPES.includes(statfsSync(path).type)) return;
  const live = contents.data + contents.journal;
  const used = live + contents.history;
  if (free >= used) return;
  if (fitsCopyAfterShrinking(used, fileBytes, volume)) await overwrite(path, []);
  else if (
    fitsCopyAfterShrinking(live, fileBytes, volume) &&
    contents.history > live * HISTORY_RATIO_MAX
  )
    await overwrite(path, HISTORY_TABLES);
}

/** Whether the disk has room for a copy of a file once `shrinkInPlace` has left `bytes` of it. */
export function fitsCopyAfterShrinking(
  bytes: number,
  fileBytes: number,
  volume: FreeSpace,
): boolean {
  return !isFull(volume) && 2 * bytes <= volume.freeBytes - RESERVE_BYTES + fileBytes;
}

/** The copy keeps the order of the pages, so it overwrites only those that it has already read. */
async function overwrite(path: string, emptied: readonly string[]): Promise<void> {
  let at = 0;
  await withFile(realDisk(dirname(path)), basename(path), (file) => {
    const write = async (bytes: Uint8Array): Promise<void> => {
      file.write(at, [bytes]);
      at += bytes.length;
    };
    return copyFile(
      { path, damaged: (reason) => corruptionError(path, reason) },
      write,
      null,
      emptied,
    );
  });
  await withStorageError('truncate', path, truncate(path, at));
}
