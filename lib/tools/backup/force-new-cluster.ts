import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { openDatabase } from '../../kv/open.ts';
import type { ReplaceableMachine } from '../../kv/snapshot-support.ts';
import type { MachineLimits } from '../../kv/state-machine.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { ORIGIN } from '../../raft/types.ts';
import { pathsIn } from '../../storage/data-dir/data-directory.ts';
import { refuseIfOutdated } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { newestWhole } from '../../storage/recover-node.ts';
import type { HeldSnapshot } from '../../storage/snapshot/content.ts';
import type { Label } from '../../storage/snapshot/format.ts';
import { entriesOf } from '../../storage/wal/segment-files.ts';
import { StorageError } from '../../util/errors.ts';
import { type ReadableLog, readLog } from '../doctor/read-log.ts';
import {
  beginning,
  identityOf,
  inEmptyDirectory,
  makeNode,
  type NewCluster,
  refuseSameName,
} from './backup.ts';

/** What a node that has outlived its cluster still holds. */
export type Survivor = Awaited<ReturnType<typeof examineSurvivor>>;

/** Looks at the directory of a node that does not run, and reads its snapshots. Changes nothing. */
export async function examineSurvivor(root: string) {
  refuseIfRuns(root);
  const { cluster, node, version } = await identityOf(root);
  const log = await openLogOf(root);
  try {
    const snapshot = await snapshotOf(root, log);
    const positions = log.scan?.positions;
    // one that the log does not hold takes its place, whatever comes after it there
    const isInstead = snapshot !== null && !positions?.holds(snapshot.place);
    const { index, term } = isInstead ? snapshot.place : (positions?.last ?? ORIGIN);
    // what its cluster has switched on, as far as is known here
    const switchedOn = Math.max(version, versionIn(log));
    return { root, cluster, node, snapshot, last: { index, term }, version: switchedOn };
  } finally {
    await log.close();
  }
}

/**
 * Makes the data directory of a new cluster of one, in `data`: this node, with all that it holds, whether it was
 * ever acknowledged or not. Its own directory stays as it is.
 */
export async function recoverAlone(
  survivor: Survivor,
  data: string,
  founded: NewCluster,
  limits: MachineLimits,
): Promise<Label> {
  const { root, node, version } = survivor;
  refuseIfRuns(root);
  refuseIfOutdated(root, version, founded.speaks);
  refuseSameName(root, survivor, founded.cluster);
  const target = resolve(data, `${node}`);
  return await inEmptyDirectory(target, async () => {
    const directory = mkdtempSync(join(resolve(data), '.recovering-'));
    try {
      const { machine } = await openDatabase({ directory, logLast: survivor.last.index, limits });
      try {
        await rebuild(machine, survivor);
        return await makeNode(target, node, founded, async (write) => {
          const { applied, rev } = await machine.copy(write);
          return beginning(founded, { ...applied, rev });
        });
      } finally {
        await machine.close();
      }
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });
}

async function rebuild(
  machine: ReplaceableMachine,
  { root, snapshot, last }: Survivor,
): Promise<void> {
  if (snapshot !== null) await machine.install(snapshot.content());
  const log = await openLogOf(root);
  try {
    if (log.scan === null) return;
    for await (const entries of entriesOf(log.scan, machine.applied + 1, last.index)) {
      machine.apply(entries);
    }
  } finally {
    await log.close();
  }
}

/** Null if the log is enough. */
async function snapshotOf(
  root: string,
  { held, scan, snapshot, isReplaced }: ReadableLog,
): Promise<HeldSnapshot | null> {
  const joined = held.filter(({ place }) => {
    return (isReplaced && place.index === snapshot?.index) || scan?.positions.holds(place);
  });
  const { index } = scan?.positions.base ?? ORIGIN;
  const found = await newestWhole(joined, index);
  if (found !== null || index === 0) return found;
  throw new StorageError(
    'CORRUPT',
    `${pathsIn(root).snapshotsPath} holds no whole snapshot of entry ${index} or later, where the log begins: recover another node, or restore a backup`,
  );
}

function versionIn({ scan, isReplaced, held, snapshot }: ReadableLog): number {
  const { configuration } = (isReplaced ? undefined : scan?.configurations.at(-1)) ?? {};
  if (configuration !== undefined) return enabledVersion(configuration);
  // what it says of itself holds, whatever became of its content
  const beside = held.find(({ place }) => place.index === snapshot?.index);
  return beside ? enabledVersion(beside.label.snapshot.configuration) : OLDEST_VERSION;
}

async function openLogOf(root: string): Promise<ReadableLog> {
  const log = await readLog(pathsIn(root).walPath);
  if (log === null) throw new StorageError('CORRUPT', `${root} has no log`);
  if (log.fault === null) return log;
  await log.close();
  throw log.fault;
}

function refuseIfRuns(root: string): void {
  const holder = lockHolder(root);
  if (holder === null) return;
  throw new StorageError(
    'LOCKED',
    `a node runs in ${root} (pid ${holder || 'unknown'}): stop it first`,
  );
}
