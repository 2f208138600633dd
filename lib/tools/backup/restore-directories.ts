import {
  closeSync,
  existsSync,
  globSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { IDENTITY_FILE, IDENTITY_TEMP_FILE } from '../../storage/data-dir/identity.ts';
import { acquireLock, LOCK_FILE, releaseLock } from '../../storage/data-dir/lock.ts';
import { checkNotMisplaced } from '../../storage/data-dir/misplaced.ts';
import { listStoredNodes } from '../../storage/data-dir/nodes.ts';
import {
  hasRestoreMarker,
  RESTORE_MARKER,
  RESTORE_RECORD,
} from '../../storage/data-dir/restore-marker.ts';
import { withFile } from '../../storage/fs/files.ts';
import {
  DIRECTORY_MODE,
  FILE_MODE,
  makeDirectory,
  realDisk,
  syncDirectory,
  withStorageError,
  withStorageErrorSync,
} from '../../storage/fs/node-disk.ts';
import { StorageError } from '../../util/errors.ts';
import { GIT_IGNORE_FILE, hideDirectory } from '../../util/git-ignore.ts';
import { checkNotRunning } from './stopped-node.ts';

/** The subdirectory in which `recover` rebuilds the database. */
export const REBUILD_DIRECTORY = 'rebuild';
/** The files that a restore creates, apart from the marker and the lock. */
const CONTENTS = [IDENTITY_FILE, IDENTITY_TEMP_FILE, 'wal', 'snapshots', REBUILD_DIRECTORY];
/** A directory with only these counts as empty. A new volume has the first, and `rm -r DIR/*` leaves the second. */
const IGNORED = ['lost+found', GIT_IGNORE_FILE];

/**
 * Runs `fill` to create the contents of new data directories. Each directory holds a marker until
 * all of them are complete. If the process is killed, nodes therefore refuse the directories, and
 * the next call starts them over. If `fill` fails, the directories return to their earlier state.
 *
 * @param fill resolves to an object with the `origin` of the new cluster.
 */
export async function fillDirectories<T extends { readonly origin: number }>(
  directories: readonly string[],
  fill: () => Promise<T>,
): Promise<T> {
  const roots = directories.map((directory) => resolve(directory));
  for (const root of roots) checkRestorable(root);
  const undo = await markDirectories(roots);
  using locks = new DisposableStack();
  let isOwner = false;
  try {
    for (const root of roots) locks.adopt(await acquireLock(root), releaseLock);
    // A node or another restore may have used a directory before this process locked it.
    for (const root of roots) checkRestorable(root);
    isOwner = true;
    // This removes the files of an interrupted run, and makes the markers durable.
    for (const root of roots) {
      remove(root, CONTENTS);
      await syncDirectory(root);
    }
    const result = await fill();
    await removeMarkers(roots, result.origin);
    return result;
  } catch (error) {
    if (isOwner || (error instanceof StorageError && error.code === 'FULL')) {
      if (isOwner) for (const root of roots) remove(root, CONTENTS);
      undo();
    }
    throw error;
  }
}

/** @throws {StorageError} unless the directory is missing, empty or an unfinished restore. */
export function checkRestorable(root: string): void {
  const allowed = hasRestoreMarker(root) ? [RESTORE_MARKER, LOCK_FILE, ...CONTENTS] : [];
  const other = listExisting(root).find((name) => ![...IGNORED, ...allowed].includes(name));
  if (other === undefined) return checkNotMisplaced(resolve(root));
  checkNotInUse(root);
  const contents = existsSync(join(root, RESTORE_RECORD)) ? 'a completed restore' : other;
  throw new StorageError(
    'IO',
    `${root} is not empty (it contains ${contents}): specify an empty directory, or move its ` +
      'contents away',
  );
}

/**
 * An application chooses its node from what `data` holds, so a node of another cluster must not be
 * there. Nodes from the same backup may be.
 *
 * @param origin the checksum of the backup, or null if there is none.
 * @throws {StorageError} if `data` holds any other node than those in `nodes`.
 */
export function checkNoOtherNodes(
  data: string,
  nodes: readonly number[],
  origin: number | null,
): void {
  const other = listStoredNodes(data).find(
    ({ id, identity }) => !nodes.includes(id) && (origin === null || identity.origin !== origin),
  );
  if (other === undefined) return;
  checkNotInUse(other.path);
  throw new StorageError(
    'FOREIGN',
    `${resolve(data)} already holds node ${other.id}: specify a new directory with --data, or move ` +
      'this one away',
  );
}

/** Returns the size of the files of an interrupted run, which the next one removes first. */
export function measureLeftovers(root: string): number {
  if (!hasRestoreMarker(root)) return 0;
  const files = globSync(`{${CONTENTS}}{,/**}`, { cwd: root }).map((it) =>
    statSync(join(root, it)),
  );
  return files.reduce((sum, stats) => sum + (stats.isFile() ? stats.size : 0), 0);
}

function checkNotInUse(root: string): void {
  checkNotRunning(
    root,
    'specify a new directory with --data. To replace its data, first stop that process and ' +
      `every other one that shares the node, and then move ${dirname(resolve(root))} away`,
  );
}

function listExisting(root: string): readonly string[] {
  if (!existsSync(root)) return [];
  if (!statSync(root).isDirectory()) throw new StorageError('IO', `${root} is not a directory`);
  return withStorageErrorSync('list', root, () => readdirSync(root));
}

/** Creates the directories and their markers. Returns a function that removes what it created. */
async function markDirectories(roots: readonly string[]): Promise<() => void> {
  const steps: (() => void)[] = [];
  const undo = (): void => {
    for (const step of steps.reverse()) step();
  };
  try {
    for (const parent of new Set(roots.map(dirname))) {
      const topmost = await withStorageError('create', parent, makeDirectory(parent));
      if (topmost !== undefined) steps.push(() => removeEmptyDirectories(parent, topmost));
    }
    // These calls are synchronous, so that no directory stays unmarked for more than an instant.
    for (const root of roots.filter((root) => !hasRestoreMarker(root))) {
      if (!existsSync(root)) {
        withStorageErrorSync('create', root, () => mkdirSync(root, DIRECTORY_MODE));
        steps.push(() => removeEmptyDirectories(root, root));
      }
      const marker = join(root, RESTORE_MARKER);
      withStorageErrorSync('create', marker, () => closeSync(openSync(marker, 'wx', FILE_MODE)));
      steps.push(() => remove(root, [LOCK_FILE, RESTORE_MARKER]));
      if (!existsSync(join(root, GIT_IGNORE_FILE)))
        steps.push(() => remove(root, [GIT_IGNORE_FILE]));
      hideDirectory(root);
    }
  } catch (error) {
    undo();
    throw error;
  }
  return undo;
}

async function removeMarkers(roots: readonly string[], origin: number): Promise<void> {
  for (const root of roots) {
    await withFile(realDisk(root), RESTORE_MARKER, async (file) => {
      // The padding covers a longer number that an interrupted run may have written.
      file.write(0, [Buffer.from(`${JSON.stringify({ origin }).padEnd(31)}\n`)]);
      await file.sync();
    });
    await syncDirectory(root);
  }
  for (const root of roots) {
    const marker = join(root, RESTORE_MARKER);
    withStorageErrorSync('rename', marker, () => renameSync(marker, join(root, RESTORE_RECORD)));
  }
  for (const root of roots) await syncDirectory(root);
}

function remove(root: string, names: readonly string[]): void {
  for (const path of names.map((name) => join(root, name))) {
    withStorageErrorSync('remove', path, () => rmSync(path, { recursive: true, force: true }));
  }
}

/** Removes `path` and its ancestors up to `topmost`, unless another process has used them. */
function removeEmptyDirectories(path: string, topmost: string): void {
  for (; path.length >= topmost.length && readdirSync(path).length === 0; path = dirname(path)) {
    rmdirSync(path);
  }
}
