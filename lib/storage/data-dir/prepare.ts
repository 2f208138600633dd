import { renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { StorageError } from '../../util/errors.ts';
import { hideDirectory } from '../../util/git-ignore.ts';
import { checkPlatform } from '../../util/platform.ts';
import { makeDirectory, syncDirectory, withStorageError } from '../fs/node-disk.ts';
import { RESERVE_FILE } from '../wal/segment.ts';
import { checkNotDiverged } from './diverged-marker.ts';
import { checkNotBesideOwnData, checkNotMisplaced, type NodeName } from './misplaced.ts';
import { checkRestoreFinished } from './restore-marker.ts';

/** Checks that a node may use the absolute path `root`, and creates it so that it can be locked. */
export async function prepareDirectory(root: string, name?: NodeName): Promise<void> {
  checkPlatform();
  checkRestoreFinished(root);
  checkNotDiverged(root);
  checkNotMisplaced(root);
  if (name) checkNotBesideOwnData(root, name);
  await createDirectories(root, join(root, 'wal'));
  hideDirectory(root);
}

/** Releases up to 0.5 keep the reserve in `root`. Moving it keeps its blocks, even on a full disk. */
export async function adoptOldReserve(root: string, walPath: string): Promise<void> {
  try {
    renameSync(join(root, RESERVE_FILE), join(walPath, RESERVE_FILE));
  } catch {
    // There is usually no such file, and the log creates its own.
    return;
  }
  await syncDirectory(root);
}

/**
 * Creates the WAL directory and its ancestors, and makes each durable by syncing its parent. The
 * two levels above `root` are always synced, because an interrupted start may have created them.
 */
export async function createDirectories(root: string, walPath: string): Promise<void> {
  const created = await withStorageError('create', walPath, makeDirectory(walPath));
  const grandparent = dirname(dirname(root));
  const parentOfCreated = created === undefined ? grandparent : dirname(created);
  const highest = parentOfCreated.length < grandparent.length ? parentOfCreated : grandparent;
  for (let path = root; ; path = dirname(path)) {
    await syncDirectory(path).catch((error: StorageError) => {
      // This process did not create a directory that it cannot read, so there is nothing to sync.
      if ((error.cause as NodeJS.ErrnoException | undefined)?.code !== 'EACCES') throw error;
    });
    if (path === highest) return;
  }
}
