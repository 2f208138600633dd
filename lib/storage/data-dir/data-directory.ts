import { randomInt } from 'node:crypto';
import { chmodSync, constants, statSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Disk } from '../fs/disk.ts';
import {
  makeDirectory,
  readOnlyDisk,
  realDisk,
  syncDirectory,
  withStorageError,
} from '../fs/node-disk.ts';
import { checkNotDiverged } from './diverged-marker.ts';
import {
  type ExpectedIdentity,
  ensureIdentity,
  findIdentity,
  type Identity,
  writeIdentity,
} from './identity.ts';
import { acquireLock, releaseLock } from './lock.ts';
import { adoptOldReserve, prepareDirectory } from './prepare.ts';
import { checkRestoreFinished } from './restore-marker.ts';
import { DirectoryWatcher, TrackedWalDisk } from './watcher.ts';

/** Returns the absolute paths of a node's data directory and its subdirectories. */
export function nodePaths(directory: string) {
  const path = resolve(directory);
  return {
    path,
    walPath: join(path, 'wal'),
    snapshotsPath: join(path, 'snapshots'),
    dbPath: join(path, 'db'),
    flightPath: join(path, 'flight'),
  };
}

/**
 * A node's data directory, locked by this process until it is closed. The identity fields keep the
 * values that they had when it was opened.
 */
export type DataDirectory = Awaited<ReturnType<typeof openDataDirectory>>;

/** The exclusive upper bound of a random incarnation. `randomInt` requires a range below 2^48. */
const INCARNATION_MAX = 2 ** 48 - 1;

const FULL_ACCESS = constants.R_OK | constants.W_OK | constants.X_OK;

export function createIncarnation(): number {
  return randomInt(1, INCARNATION_MAX);
}

/**
 * Opens and locks a node's data directory, creating it if necessary.
 *
 * @param path the node's own directory (`DATA/N`), not the parent that holds all nodes.
 * @param heldLock the directory's lock, if the caller has acquired it and will release it.
 * @throws {StorageError} with one of these codes:
 * - LOCKED: another process holds the lock.
 * - FOREIGN: the directory belongs to another node or cluster, or the node's data is misplaced.
 * - REMOVED: the cluster removed the node, and it is not joining again.
 * - CORRUPT: the log or the identity file is lost, a restore did not finish, or the state has diverged.
 * - TOO_NEW, FULL or IO.
 */
export async function openDataDirectory(
  path: string,
  expected: ExpectedIdentity,
  heldLock?: number,
) {
  const paths = nodePaths(path);
  const { path: root, walPath, snapshotsPath } = paths;
  await prepareDirectory(root, expected);
  const lock = heldLock ?? (await acquireLock(root));
  const release = (): void => {
    if (heldLock === undefined) releaseLock(lock);
  };
  try {
    // A restore may have started, and been interrupted, since the first check.
    checkRestoreFinished(root);
    const created = await withStorageError('create', snapshotsPath, makeDirectory(snapshotsPath));
    if (created !== undefined) await syncDirectory(root);
    // Check permissions now, or the node would start and then exit at its next segment or snapshot.
    for (const directory of [root, walPath, snapshotsPath]) {
      await withStorageError('open', directory, access(directory, FULL_ACCESS));
    }
    const incarnation = createIncarnation();
    const disk = realDisk(root);
    const identity = await ensureIdentity(disk, realDisk(walPath), expected, incarnation);
    for (const directory of Object.values(paths)) denyOtherUsers(directory);
    await adoptOldReserve(root, walPath);
    const walDisk = new TrackedWalDisk(walPath);
    const identityFile = new IdentityFile(disk, identity);
    return {
      ...identity,
      ...paths,
      /** True if this call created the directory, so the node has never voted or stored entries. */
      isNew: identity.incarnation === incarnation,
      /** The WAL directory. `watch` covers the segments that are opened through it. */
      walDisk: walDisk.disk,
      /** Starts checking that the directory stays in place. Close the watcher before `close`. */
      watch: () => new DirectoryWatcher(paths, lock, walDisk),
      change: (change: Partial<MutableFields>) => identityFile.change(change),
      /** Releases the lock. Close the log and the state machine first. */
      close: async () => {
        await identityFile.written;
        release();
      },
    };
  } catch (error) {
    release();
    throw error;
  }
}

/**
 * Reads a node's identity without changing anything. Returns null if the directory was never used.
 */
export async function readIdentity(directory: string, expected: ExpectedIdentity | null = null) {
  const { path, walPath } = nodePaths(directory);
  checkRestoreFinished(path);
  checkNotDiverged(path);
  return await findIdentity(readOnlyDisk(path), readOnlyDisk(walPath), expected);
}

/**
 * Removes the permissions of other users from a directory, which protects its files whatever their
 * modes. An older release or an operator may have created it with a wider mode. Group permissions
 * are kept, because they may be deliberate.
 */
function denyOtherUsers(directory: string): void {
  try {
    const { mode } = statSync(directory);
    if ((mode & 0o007) !== 0) chmodSync(directory, mode & 0o7770);
  } catch {
    // The directory does not exist yet, or belongs to another user, as a mount point may.
  }
}

type MutableFields = Pick<
  Identity,
  'members' | 'listens' | 'removed' | 'version' | 'history' | 'machine'
>;

/** The identity file of an open data directory. Changes are written one at a time, in order. */
export class IdentityFile {
  identity: Identity;
  /** Resolves once every change so far is on disk or has failed. */
  written: Promise<void> = Promise.resolve();
  readonly #root: Disk;

  constructor(root: Disk, identity: Identity) {
    this.#root = root;
    this.identity = identity;
  }

  /** Persists a change. The cluster version never decreases, so a lower one is ignored. */
  async change(change: Partial<MutableFields>): Promise<void> {
    const version = Math.max(this.identity.version, change.version ?? OLDEST_VERSION);
    const identity = { ...this.identity, ...change, version };
    if (isDeepStrictEqual(identity, this.identity)) return;
    this.identity = identity;
    const written = this.written.then(() => writeIdentity(this.#root, identity));
    this.written = written.catch(() => {}); // The caller gets the error below.
    await written;
  }
}
