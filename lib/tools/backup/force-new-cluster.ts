import { join, resolve } from 'node:path';
import { DEFAULT_LIMITS } from '../../kv/engine/write-back-store.ts';
import type { KvLimits } from '../../kv/state-machine.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { computeShares, measureData } from '../../server/disk/budget.ts';
import { checkVersionSupported } from '../../storage/data-dir/identity.ts';
import { removeFile } from '../../storage/fs/node-disk.ts';
import type { SnapshotSource } from '../../storage/snapshot/content.ts';
import { HEADROOM_BYTES, isNoSpaceError } from '../../storage/space/volume.ts';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import { countWrites, type Progress } from '../progress.ts';
import {
  checkFences,
  checkNewClusterName,
  initialSnapshotInfo,
  type NewCluster,
  type Warn,
} from './backup.ts';
import { writeNodeFiles } from './restore.ts';
import { checkRestorable, fillDirectories, REBUILD_DIRECTORY } from './restore-directories.ts';
import {
  checkNotRunning,
  estimateData,
  measureSnapshot,
  runsDatabase,
  type StoppedNode,
  withRebuiltDatabase,
} from './stopped-node.ts';
import {
  checkSpace,
  describeOmittedHistory,
  findSmallestDisk,
  fitsHistory,
  type TargetDisk,
} from './target-space.ts';

/** Checks that `forceNewCluster` can recover a node into `target`, without changing anything. */
export function checkRecoverable(
  source: StoppedNode,
  target: string,
  newCluster: NewCluster,
): void {
  const { root, cluster, version, machine, membership } = source;
  checkNotRunning(root);
  checkNewClusterName(root, cluster, membership.configuration, newCluster);
  checkRestorable(target);
  checkVersionSupported(root, version, newCluster.maxSupportedVersion);
  if (machine === undefined || runsDatabase(source)) return;
  throw new StorageError(
    'FOREIGN',
    `cannot recover ${root}: it holds a custom state machine, whose log this command cannot ` +
      'apply; back up its latest snapshot with raftmq backup --as-is, and restore that. ' +
      'To restore it as a single node, add --nodes 1 and --cluster NAME',
  );
}

/**
 * Predicts problems of the new node, without changing anything. Returns whether it will reject writes.
 *
 * @throws {StorageError} FULL if the data does not fit on the disk of `target`.
 */
export async function checkTarget(
  source: StoppedNode,
  target: string,
  warn: Warn,
): Promise<boolean> {
  const disk = findSmallestDisk([target]);
  const shortage = checkSpace(disk, await estimateData(source));
  const contents = await measureSnapshot(source);
  const rev = source.snapshot?.metadata.snapshot.rev ?? 0;
  if (contents && contents.data + contents.journal + HEADROOM_BYTES > disk.free)
    throw createRebuildError(disk);
  if (shortage !== null) warn(shortage);
  if (contents && !fitsHistory(contents, disk.free)) warn(describeOmittedHistory(contents, rev));
  checkFences(rev, warn);
  return shortage !== null;
}

/** A rebuild also needs room for the data that later entries of the log delete. */
function createRebuildError({ root, free }: TargetDisk, cause?: unknown): StorageError {
  return new StorageError(
    'FULL',
    `not enough space for ${root}: the disk has ${formatBytes(free)} free, which is too little for ` +
      'the data that the node held since its last snapshot; recover on a larger disk, and restore a ' +
      'backup of the new cluster on this one. Nothing was changed',
    { cause },
  );
}

/**
 * Creates the data directory of a new single-node cluster in `data`. It contains every entry that
 * the source node has, whether committed or not. The source directory is not modified.
 */
export async function forceNewCluster(
  source: StoppedNode,
  data: string,
  newCluster: NewCluster,
  limits: KvLimits,
  progress: Progress,
  warn: Warn,
): Promise<Snapshot> {
  const target = resolve(data, `${source.node}`);
  checkRecoverable(source, target, newCluster);
  const disk = findSmallestDisk([target]);
  // The history and the journal get a share of the new disk, which may be the smaller one.
  const { historyLimit, margin } = computeShares(disk.free);
  const history = { ...limits.history, bytes: Math.min(limits.history.bytes, historyLimit) };
  const contents = await measureSnapshot(source);
  const options = {
    directory: join(target, REBUILD_DIRECTORY),
    limits: { ...limits, history },
    memtableBytes: Math.min(DEFAULT_LIMITS.generationBytes, margin),
    omitsHistory: contents !== null && !fitsHistory(contents, disk.free),
  };
  let isRebuilt = false;
  const { snapshot } = await fillDirectories([target], async () => {
    const written = await withRebuiltDatabase(source, options, progress, async (database) => {
      isRebuilt = true;
      // Only now is the exact size known. A failure still removes the new directory.
      await database.managedStorage?.flush();
      const usage = database.managedStorage?.usage;
      const shortage = usage && checkSpace(disk, measureData(usage));
      if (shortage) warn(shortage);
      const copy: SnapshotSource = async (write) => {
        const { applied, rev } = await database.copy(write);
        return initialSnapshotInfo(newCluster, { ...applied, rev });
      };
      progress.start('writing the snapshot');
      return writeNodeFiles(target, source.node, newCluster, countWrites(copy, progress));
    });
    await removeFile(options.directory);
    return written;
  }).catch((error: unknown) => {
    throw !isRebuilt && isNoSpaceError(error) ? createRebuildError(disk, error) : error;
  });
  return snapshot;
}
