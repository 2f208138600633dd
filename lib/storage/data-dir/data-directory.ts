import { randomInt } from 'node:crypto';
import { dirname, join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import {
  makeDirectory,
  readOnlyDisk,
  realDisk,
  syncDirectory,
  withStorageError,
} from '../fs/node-disk.ts';
import {
  type ExpectedIdentity,
  ensureIdentity,
  findIdentity,
  type Identity,
  writeIdentity,
} from './identity.ts';
import { acquireLock, releaseLock } from './lock.ts';
import { checkNotMisplaced } from './misplaced.ts';

/** Where a node keeps what. */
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

/** The directory of one node, held by this process alone until it is closed. Its identity is that of the start. */
export type DataDirectory = Awaited<ReturnType<typeof openDataDirectory>>;

/** `randomInt` takes a range below 2^48. */
const INCARNATION_MAX = 2 ** 48 - 1;

/**
 * Takes the data directory of one node; makes it if it does not exist.
 *
 * @param path of this node's own directory, not of the directory that holds those of all nodes.
 * @throws {StorageError} LOCKED if another process holds it, FOREIGN if it belongs to another node or cluster, or the
 *   node's data lies elsewhere, REMOVED if the cluster has removed it and it does not join, TOO_NEW, CORRUPT if it has
 *   lost its log or its identity, FULL, IO.
 */
export async function openDataDirectory(path: string, expected: ExpectedIdentity) {
  const paths = nodePaths(path);
  const { path: root, walPath, snapshotsPath } = paths;
  checkNotMisplaced(root);
  await createDirectories(root, walPath);
  const lock = acquireLock(root);
  try {
    const created = await withStorageError('make', snapshotsPath, makeDirectory(snapshotsPath));
    if (created !== undefined) await syncDirectory(root);
    const incarnation = randomInt(1, INCARNATION_MAX);
    const disk = realDisk(root);
    const identity = await ensureIdentity(disk, realDisk(walPath), expected, incarnation);
    const identityFile = new IdentityFile(disk, identity);
    return {
      ...identity,
      ...paths,
      /** It was made by this very call: no server has run from it, and promised anything. */
      isNew: identity.incarnation === incarnation,
      change: (change: Partial<MutableFields>) => identityFile.change(change),
      /** What is stored in it must be closed before. */
      close: async () => {
        await identityFile.written;
        releaseLock(lock);
      },
    };
  } catch (error) {
    releaseLock(lock);
    throw error;
  }
}

/** Null if nothing was ever stored there. */
export function readIdentity(directory: string, expected: ExpectedIdentity | null = null) {
  const { path, walPath } = nodePaths(directory);
  return findIdentity(readOnlyDisk(path), readOnlyDisk(walPath), expected);
}

/**
 * Makes the directory of the log and those above it, and makes them durable: each is recorded in
 * the one above it. Those two levels up may have been made by a start that was cut short.
 */
async function createDirectories(root: string, walPath: string): Promise<void> {
  const created = await withStorageError('make', walPath, makeDirectory(walPath));
  const grandparent = dirname(dirname(root));
  const top = created === undefined ? grandparent : dirname(created);
  const highest = top.length < grandparent.length ? top : grandparent;
  for (let path = root; ; path = dirname(path)) {
    await syncIfReadable(path);
    if (path === highest) return;
  }
}

async function syncIfReadable(path: string): Promise<void> {
  try {
    await syncDirectory(path);
  } catch (error) {
    // What we may not even read was made by somebody else, long before.
    const { cause } = error as StorageError;
    if ((cause as NodeJS.ErrnoException | undefined)?.code !== 'EACCES') throw error;
  }
}

type MutableFields = Pick<Identity, 'members' | 'listens' | 'removed' | 'version' | 'history'>;

/** The identity of a directory that is held: its changes are written one after the other. */
export class IdentityFile {
  identity: Identity;
  /** Resolves once all changes so far are on disk, or have failed. */
  written: Promise<void> = Promise.resolve();
  readonly #root: Disk;

  constructor(root: Disk, identity: Identity) {
    this.#root = root;
    this.identity = identity;
  }

  /** Versions of a cluster only rise. */
  async change(change: Partial<MutableFields>): Promise<void> {
    const version = Math.max(this.identity.version, change.version ?? OLDEST_VERSION);
    const identity = { ...this.identity, ...change, version };
    if (isDeepStrictEqual(identity, this.identity)) return;
    this.identity = identity;
    const written = this.written.then(() => writeIdentity(this.#root, identity));
    this.written = written.catch(() => {}); // whoever asked is told
    await written;
  }
}
