import { randomInt } from 'node:crypto';
import { dirname, join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import {
  fromSystem,
  makeDirectory,
  readOnlyDisk,
  realDisk,
  syncDirectory,
} from '../fs/node-disk.ts';
import {
  type Applicant,
  establishIdentity,
  findIdentity,
  type Identity,
  writeIdentity,
} from './identity.ts';
import { releaseLock, takeLock } from './lock.ts';
import { refuseElsewhere } from './misplaced.ts';

/** Where a node keeps what. */
export function pathsIn(directory: string) {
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
export async function openDataDirectory(path: string, applicant: Applicant) {
  const paths = pathsIn(path);
  const { path: root, walPath, snapshotsPath } = paths;
  refuseElsewhere(root);
  await makeDirectories(root, walPath);
  const lock = takeLock(root);
  try {
    const made = await fromSystem('make', snapshotsPath, makeDirectory(snapshotsPath));
    if (made !== undefined) await syncDirectory(root);
    const incarnation = randomInt(1, INCARNATION_MAX);
    const disk = realDisk(root);
    const identity = await establishIdentity(disk, realDisk(walPath), applicant, incarnation);
    const kept = new KeptIdentity(disk, identity);
    return {
      ...identity,
      ...paths,
      /** It was made by this very call: no server has run from it, and promised anything. */
      isNew: identity.incarnation === incarnation,
      change: (change: Partial<Changing>) => kept.change(change),
      /** What is stored in it must be closed before. */
      close: async () => {
        await kept.written;
        releaseLock(lock);
      },
    };
  } catch (reason) {
    releaseLock(lock);
    throw reason;
  }
}

/** Null if nothing was ever stored there. */
export function identityIn(directory: string, applicant: Applicant | null = null) {
  const { path, walPath } = pathsIn(directory);
  return findIdentity(readOnlyDisk(path), readOnlyDisk(walPath), applicant);
}

/**
 * Makes the directory of the log and those above it, and makes them durable: each is recorded in
 * the one above it. Those two levels up may have been made by a start that was cut short.
 */
async function makeDirectories(root: string, walPath: string): Promise<void> {
  const made = await fromSystem('make', walPath, makeDirectory(walPath));
  const grandparent = dirname(dirname(root));
  const top = made === undefined ? grandparent : dirname(made);
  const highest = top.length < grandparent.length ? top : grandparent;
  for (let path = root; ; path = dirname(path)) {
    await syncReadable(path);
    if (path === highest) return;
  }
}

async function syncReadable(path: string): Promise<void> {
  try {
    await syncDirectory(path);
  } catch (reason) {
    // What we may not even read was made by somebody else, long before.
    const { cause } = reason as StorageError;
    if ((cause as NodeJS.ErrnoException | undefined)?.code !== 'EACCES') throw reason;
  }
}

type Changing = Pick<Identity, 'members' | 'listens' | 'removed' | 'version' | 'history'>;

/** The identity of a directory that is held: its changes are written one after the other. */
export class KeptIdentity {
  identity: Identity;
  /** Resolves once all changes so far are on disk, or have failed. */
  written: Promise<void> = Promise.resolve();
  readonly #root: Disk;

  constructor(root: Disk, identity: Identity) {
    this.#root = root;
    this.identity = identity;
  }

  /** Versions of a cluster only rise. */
  async change(change: Partial<Changing>): Promise<void> {
    const version = Math.max(this.identity.version, change.version ?? OLDEST_VERSION);
    const identity = { ...this.identity, ...change, version };
    if (isDeepStrictEqual(identity, this.identity)) return;
    this.identity = identity;
    const written = this.written.then(() => writeIdentity(this.#root, identity));
    this.written = written.catch(() => {}); // whoever asked is told
    await written;
  }
}
