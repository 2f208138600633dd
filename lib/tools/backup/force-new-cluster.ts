import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { openDatabase } from '../../kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../kv/snapshot-support.ts';
import type { KvLimits } from '../../kv/state-machine.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { ORIGIN } from '../../raft/types.ts';
import { nodePaths } from '../../storage/data-dir/data-directory.ts';
import { checkVersionSupported } from '../../storage/data-dir/identity.ts';
import { lockHolder } from '../../storage/data-dir/lock.ts';
import { findNewestIntact } from '../../storage/recover-node.ts';
import type { SnapshotFile } from '../../storage/snapshot/content.ts';
import type { SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { readEntries } from '../../storage/wal/segment-files.ts';
import { StorageError } from '../../util/errors.ts';
import { type ReadableLog, readLog } from '../doctor/read-log.ts';
import {
  checkNewClusterName,
  createNodeDirectory,
  inEmptyDirectory,
  initialSnapshotInfo,
  type NewCluster,
  requireIdentity,
} from './backup.ts';

/** The data of a surviving node from a cluster that has permanently lost its quorum. */
export type RecoverySource = Awaited<ReturnType<typeof inspectRecoverySource>>;

/** Inspects the log and snapshots of a stopped node, without changing anything. */
export async function inspectRecoverySource(root: string) {
  checkNotRunning(root);
  const { cluster, node, version } = await requireIdentity(root);
  const log = await openIntactLog(root);
  try {
    const snapshot = await findUsableSnapshot(root, log);
    const entryIndex = log.scan?.entryIndex;
    // A snapshot whose last entry is not in the log replaces the log, including any later entries.
    const replacesLog = snapshot !== null && !entryIndex?.contains(snapshot.position);
    const { index, term } = replacesLog ? snapshot.position : (entryIndex?.last ?? ORIGIN);
    // The highest cluster version that this node knows to be enabled.
    const enabledVersion = Math.max(version, findClusterVersion(log));
    return { root, cluster, node, snapshot, last: { index, term }, version: enabledVersion };
  } finally {
    await log.close();
  }
}

/**
 * Creates the data directory of a new single-node cluster in `data`. It contains every entry that
 * the source node has, whether committed or not. The source directory is not modified.
 */
export async function forceNewCluster(
  source: RecoverySource,
  data: string,
  newCluster: NewCluster,
  limits: KvLimits,
): Promise<SnapshotMetadata> {
  const { root, node, version } = source;
  checkNotRunning(root);
  checkVersionSupported(root, version, newCluster.maxSupportedVersion);
  checkNewClusterName(root, source, newCluster.cluster);
  const target = resolve(data, `${node}`);
  return await inEmptyDirectory(target, async () => {
    const directory = mkdtempSync(join(resolve(data), '.recovering-'));
    try {
      const { machine: stateMachine } = await openDatabase({
        directory,
        lastLogIndex: source.last.index,
        limits,
      });
      try {
        await rebuild(stateMachine, source);
        return await createNodeDirectory(target, node, newCluster, async (write) => {
          const { applied, rev } = await stateMachine.copy(write);
          return initialSnapshotInfo(newCluster, { ...applied, rev });
        });
      } finally {
        await stateMachine.close();
      }
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  });
}

async function rebuild(
  stateMachine: SnapshottableKvStateMachine,
  { root, snapshot, last }: RecoverySource,
): Promise<void> {
  if (snapshot !== null) await stateMachine.install(snapshot.content());
  const log = await openIntactLog(root);
  try {
    if (log.scan === null) return;
    for await (const entries of readEntries(log.scan, stateMachine.applied + 1, last.index)) {
      stateMachine.apply(entries);
    }
  } finally {
    await log.close();
  }
}

/** Returns the snapshot to rebuild from, or null if the log alone is enough. */
async function findUsableSnapshot(
  root: string,
  { snapshotFiles, scan, snapshot, isReplaced }: ReadableLog,
): Promise<SnapshotFile | null> {
  const candidates = snapshotFiles.filter(({ position }) => {
    return (
      (isReplaced && position.index === snapshot?.index) || scan?.entryIndex.contains(position)
    );
  });
  const { index } = scan?.entryIndex.base ?? ORIGIN;
  const found = await findNewestIntact(candidates, index);
  if (found !== null || index === 0) return found;
  throw new StorageError(
    'CORRUPT',
    `${nodePaths(root).snapshotsPath} contains no intact snapshot at or after entry ${index}, ` +
      'where the log starts: recover another node, or restore a backup',
  );
}

function findClusterVersion({ scan, isReplaced, snapshotFiles, snapshot }: ReadableLog): number {
  const { configuration } = (isReplaced ? undefined : scan?.configurations.at(-1)) ?? {};
  if (configuration !== undefined) return enabledVersion(configuration);
  // The metadata is valid even if the content is damaged.
  const file = snapshotFiles.find(({ position }) => position.index === snapshot?.index);
  return file ? enabledVersion(file.metadata.snapshot.configuration) : OLDEST_VERSION;
}

async function openIntactLog(root: string): Promise<ReadableLog> {
  const log = await readLog(nodePaths(root).walPath);
  if (log === null) throw new StorageError('CORRUPT', `${root} has no log`);
  if (log.error === null) return log;
  await log.close();
  throw log.error;
}

function checkNotRunning(root: string): void {
  const holder = lockHolder(root);
  if (holder === null) return;
  throw new StorageError(
    'LOCKED',
    `a node is running in ${root} (pid ${holder || 'unknown'}): stop it first`,
  );
}
