import { basename, dirname, join, resolve } from 'node:path';
import { copyWithoutHistory, measureContents } from '../../kv/lmdb/file-contents.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import { enabledVersion, NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import {
  createIncarnation,
  IdentityFile,
  nodePaths,
} from '../../storage/data-dir/data-directory.ts';
import { checkVersionSupported, ensureIdentity } from '../../storage/data-dir/identity.ts';
import { listStoredNodes } from '../../storage/data-dir/nodes.ts';
import { createDirectories } from '../../storage/data-dir/prepare.ts';
import { hasRestoreMarker } from '../../storage/data-dir/restore-marker.ts';
import { withFile } from '../../storage/fs/files.ts';
import {
  makeDirectory,
  readOnlyDisk,
  realDisk,
  withStorageError,
} from '../../storage/fs/node-disk.ts';
import {
  SnapshotFile,
  type SnapshotSource,
  writeSnapshot,
} from '../../storage/snapshot/content.ts';
import { readMetadata } from '../../storage/snapshot/format.ts';
import { StorageError } from '../../util/errors.ts';
import { countWrites, type Progress } from '../progress.ts';
import {
  checkFences,
  checkNewClusterName,
  initialSnapshotInfo,
  type NewCluster,
  type Warn,
} from './backup.ts';
import { isOnOneHost } from './embedded-cluster.ts';
import { checkRestorable, fillDirectories } from './restore-directories.ts';
import {
  checkSpace,
  describeOmittedHistory,
  findSmallestDisk,
  fitsHistory,
  type TargetDisk,
} from './target-space.ts';

/**
 * Creates the data directories of several nodes from a backup: either all of them or none. The
 * backup is stored as a received snapshot, which each node installs when it starts.
 */
export async function restoreNodes(
  backup: SnapshotFile,
  data: string,
  nodes: readonly NodeId[],
  newCluster: NewCluster,
  progress: Progress,
  warn: Warn,
): Promise<void> {
  const { cluster: oldName, snapshot } = backup.metadata;
  checkNewClusterName(backup.path, oldName, snapshot.configuration, newCluster);
  const version = enabledVersion(snapshot.configuration);
  checkVersionSupported(backup.path, version, newCluster.maxSupportedVersion);
  // A restore enables a cluster version without asking any member, so nodes that were restored at
  // different versions begin with different states.
  const origin = (snapshot.checksum ^ (newCluster.maxSupportedVersion ?? NEWEST_VERSION)) >>> 0;
  const targets = nodes.map((node) => ({ node, root: join(data, `${node}`) }));
  const restored = listStoredNodes(data).filter(
    ({ path, identity }) => identity.cluster === newCluster.cluster && !hasRestoreMarker(path),
  );
  // A run that was killed while it removed the markers has completed some of the directories.
  const isResuming = targets.some(({ root }) => hasRestoreMarker(root));
  const complete = restored.filter(({ identity }) => isResuming && identity.origin === origin);
  const remaining = targets.filter(
    ({ node }) => !complete.some(({ id, identity }) => id === node && identity.node === node),
  );
  const roots = remaining.map(({ root }) => root);
  for (const root of roots) checkRestorable(resolve(root));
  const disk = findSmallestDisk(roots, restored);
  const { source, bytes } = await fitToDisk(backup, newCluster, disk, warn);
  checkFences(snapshot.rev, warn);
  await fillDirectories(roots, async () => {
    for (const { node, root } of remaining) {
      progress.start(`restoring node ${node}`, bytes);
      await writeNodeFiles(root, node, newCluster, countWrites(source, progress), origin);
    }
    return { origin };
  });
}

/**
 * Returns the first snapshot of the new nodes. Each node trims its history by its own disk, so nodes
 * that are restored separately need not make the same choice.
 *
 * @throws {StorageError} FULL if even the data alone does not fit.
 */
async function fitToDisk(
  backup: SnapshotFile,
  newCluster: NewCluster,
  disk: TargetDisk,
  warn: Warn,
): Promise<{ readonly source: SnapshotSource; readonly bytes: number }> {
  const [{ snapshot }, { members }] = [backup.metadata, newCluster];
  const whole = backup.source(initialSnapshotInfo(newCluster, snapshot));
  const contents = await measureContents(backup.path);
  const bytes = contents ? contents.data + contents.journal : snapshot.bytes;
  const shortage = checkSpace(disk, bytes, contents !== null);
  if (shortage !== null) warn(shortage);
  // Later runs with --id may put the other members on the same disk.
  const space = disk.free / (isOnOneHost(members) ? members.length : disk.nodes);
  if (!contents || fitsHistory(contents, space)) return { source: whole, bytes: snapshot.bytes };
  warn(describeOmittedHistory(contents, snapshot.rev));
  const source: SnapshotSource = async (write) => {
    // Only a pass over the whole file can verify its checksums.
    const info = await whole(async () => {});
    await copyWithoutHistory(backup.path, write);
    return info;
  };
  return { source, bytes };
}

/** @throws {StorageError} if the file is unreadable or is not a backup. */
export async function openBackup(file: string): Promise<SnapshotFile> {
  const path = resolve(file);
  const [disk, name] = [readOnlyDisk(dirname(path)), basename(path)];
  const metadata = await withFile(disk, name, readMetadata);
  if (typeof metadata !== 'string') return new SnapshotFile(disk, metadata, name);
  const remedy = 'specify a file that raftmq backup wrote, or use another copy of it';
  throw new StorageError('CORRUPT', `${path} is not a valid backup: ${metadata}; ${remedy}`);
}

/** @throws {StorageError} if any part of the backup fails its checksum. */
export async function verifyBackup(backup: SnapshotFile, progress: Progress): Promise<void> {
  const { metadata } = backup;
  progress.start('verifying the backup', metadata.snapshot.bytes);
  await countWrites(backup.source(metadata), progress)(async () => {});
}

/**
 * Writes the snapshot, identity and log of a node that starts a new cluster. Call it within
 * `fillDirectories`, which locks and marks the directory.
 *
 * @param backupOrigin becomes `Identity.origin`. Defaults to the checksum of the new snapshot.
 */
export async function writeNodeFiles(
  root: string,
  node: NodeId,
  { cluster, members }: NewCluster,
  source: SnapshotSource,
  backupOrigin?: number,
): Promise<{ readonly snapshot: Snapshot; readonly origin: number }> {
  const { path, walPath, snapshotsPath } = nodePaths(root);
  await withStorageError('create', snapshotsPath, makeDirectory(snapshotsPath));
  const { snapshot } = await writeSnapshot(realDisk(snapshotsPath), null, source);
  await createDirectories(path, walPath);
  const origin = backupOrigin ?? snapshot.checksum;
  const disk = realDisk(path);
  const expected = { cluster, node, members, origin };
  const identity = await ensureIdentity(disk, realDisk(walPath), expected, createIncarnation());
  const version = enabledVersion(snapshot.configuration);
  await new IdentityFile(disk, identity).change({ version });
  return { snapshot, origin };
}
