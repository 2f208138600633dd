import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import { enabledVersion, NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../raft/membership/quorum.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import {
  nodePaths,
  openDataDirectory,
  readIdentity,
} from '../../storage/data-dir/data-directory.ts';
import { checkVersionSupported, type Identity } from '../../storage/data-dir/identity.ts';
import { withFile } from '../../storage/fs/files.ts';
import {
  makeDirectory,
  readOnlyDisk,
  realDisk,
  withStorageError,
} from '../../storage/fs/node-disk.ts';
import { findNewestIntact } from '../../storage/recover-node.ts';
import {
  SnapshotFile,
  type SnapshotInfo,
  type SnapshotSource,
  writeSnapshot,
} from '../../storage/snapshot/content.ts';
import { readMetadata, type SnapshotMetadata } from '../../storage/snapshot/format.ts';
import { StorageError } from '../../util/errors.ts';
import { listNodeSnapshots } from '../doctor/check-snapshots.ts';

/**
 * Copies a node's newest intact snapshot to `out`, verifying every byte. The node may be running,
 * because snapshot files never change.
 */
export async function createBackup(root: string, out: string): Promise<SnapshotMetadata> {
  const file = resolve(out);
  checkNotExists(file);
  const { cluster } = await requireIdentity(root);
  const { snapshotFiles } = await listNodeSnapshots(root, cluster);
  const newest = await findNewestIntact(snapshotFiles, 0);
  if (newest !== null) {
    const source = newest.source({ ...newest.metadata, isReceived: false });
    return await writeSnapshot(realDisk(dirname(file)), basename(file), source);
  }
  throw new StorageError(
    'CORRUPT',
    `${nodePaths(root).snapshotsPath} contains no intact snapshot: start the node if it is stopped, ` +
      'create a snapshot with raftmq snapshot, and try again',
  );
}

export function checkNotExists(path: string): void {
  if (!existsSync(path)) return;
  throw new StorageError('IO', `${path} already exists: specify another path, or move it away`);
}

export async function requireIdentity(root: string): Promise<Identity> {
  const identity = await readIdentity(root);
  if (identity?.hasLog) return identity;
  throw new StorageError('CORRUPT', `${root} contains no node data`);
}

/** A new cluster that starts from existing data. */
export type NewCluster = {
  readonly cluster: string;
  readonly members: readonly Member[];
  /** The highest cluster version that its nodes support. Defaults to the newest one. */
  readonly maxSupportedVersion?: number;
};

/**
 * Returns the metadata of a new cluster's first snapshot. Its configuration enables the highest
 * supported cluster version immediately, so that the cluster has its own cluster ID before it
 * serves any client. That matters because the session and lease IDs in the data were issued by the
 * old cluster.
 */
export function initialSnapshotInfo(
  { cluster, members, maxSupportedVersion = NEWEST_VERSION }: NewCluster,
  { index, term, rev }: Pick<Snapshot, 'index' | 'term' | 'rev'>,
): SnapshotInfo {
  const membership = toSnapshotMembership({
    index,
    configuration: bootstrapConfiguration(members, maxSupportedVersion),
  });
  return { cluster, snapshot: { index, term, rev, ...membership }, isReceived: true };
}

/** Creates the data directories of several nodes from a backup: either all of them or none. */
export function restoreNodes(
  file: string,
  data: string,
  nodes: readonly NodeId[],
  newCluster: NewCluster,
): Promise<readonly SnapshotMetadata[]> {
  for (const node of nodes) checkEmpty(join(data, `${node}`));
  const fill = async (): Promise<readonly SnapshotMetadata[]> => {
    const restored: SnapshotMetadata[] = [];
    for (const node of nodes) restored.push(await restoreNode(file, data, node, newCluster));
    return restored;
  };
  // Nest one `inEmptyDirectory` call per node around `fill`, so that any failure cleans up every
  // directory.
  const restoreAll = nodes.reduceRight(
    (work, node) => () => inEmptyDirectory(join(data, `${node}`), work),
    fill,
  );
  return restoreAll();
}

/**
 * Runs `work` to fill an empty directory, which is created if necessary. If `work` fails,
 * everything that was created is removed.
 */
export async function inEmptyDirectory<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const path = resolve(directory);
  checkEmpty(path);
  const topmostCreated = await withStorageError('create', path, makeDirectory(path));
  try {
    return await work();
  } catch (error) {
    for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
    if (topmostCreated !== undefined) rmSync(topmostCreated, { recursive: true, force: true });
    throw error;
  }
}

/** Stores the backup as a received snapshot, which the node installs when it starts. */
async function restoreNode(
  file: string,
  data: string,
  node: NodeId,
  newCluster: NewCluster,
): Promise<SnapshotMetadata> {
  const path = resolve(file);
  const [disk, name] = [readOnlyDisk(dirname(path)), basename(path)];
  const metadata = await withFile(disk, name, readMetadata);
  if (typeof metadata === 'string') {
    const remedy = 'specify a file that raftmq backup wrote, or use another copy of it';
    throw new StorageError('CORRUPT', `${path} is not a valid backup: ${metadata}; ${remedy}`);
  }
  checkNewClusterName(path, metadata, newCluster.cluster);
  checkVersionSupported(
    path,
    enabledVersion(metadata.snapshot.configuration),
    newCluster.maxSupportedVersion,
  );
  const backup = new SnapshotFile(disk, metadata, name);
  const source = backup.source(initialSnapshotInfo(newCluster, metadata.snapshot));
  return createNodeDirectory(
    join(data, `${node}`),
    node,
    newCluster,
    source,
    metadata.snapshot.checksum,
  );
}

/**
 * Creates the data directory of a node that starts a new cluster from a snapshot.
 *
 * @param origin the checksum of the backup, which is stored as `Identity.origin`. Defaults to the
 * checksum of the new snapshot.
 */
export async function createNodeDirectory(
  root: string,
  node: NodeId,
  { cluster, members }: NewCluster,
  source: SnapshotSource,
  origin?: number,
): Promise<SnapshotMetadata> {
  const { snapshotsPath } = nodePaths(root);
  await withStorageError('create', snapshotsPath, makeDirectory(snapshotsPath));
  // Write the snapshot before the identity, so that a crash cannot leave a valid but empty node.
  const metadata = await writeSnapshot(realDisk(snapshotsPath), null, source);
  const directory = await openDataDirectory(root, {
    cluster,
    node,
    members,
    origin: origin ?? metadata.snapshot.checksum,
  });
  try {
    await directory.change({ version: enabledVersion(metadata.snapshot.configuration) });
  } finally {
    await directory.close();
  }
  return metadata;
}

export function checkEmpty(root: string): void {
  if (!existsSync(root)) return;
  if (!statSync(root).isDirectory()) throw new StorageError('IO', `${root} is not a directory`);
  const [first] = readdirSync(root);
  if (first === undefined) return;
  throw new StorageError(
    'IO',
    `${root} is not empty (it contains ${first}): specify an empty directory, or move its contents away`,
  );
}

export function checkNewClusterName(
  path: string,
  metadata: { readonly cluster: string },
  cluster: string,
): void {
  if (metadata.cluster !== cluster) return;
  throw new StorageError(
    'FOREIGN',
    `${path} is from cluster ${JSON.stringify(cluster)}, and the new cluster needs a different ` +
      'name so that it rejects the old nodes: set one with --cluster',
  );
}
