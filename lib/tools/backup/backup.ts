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

/** Copies the newest whole snapshot of a node, which may run: a snapshot never changes. Every byte is checked. */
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
    `${nodePaths(root).snapshotsPath} holds no snapshot that is whole: start the node if it does not run, ask it for one (raftmq snapshot), and try again`,
  );
}

export function checkNotExists(path: string): void {
  if (!existsSync(path)) return;
  throw new StorageError('IO', `${path} exists already: name another one, or move it away`);
}

export async function requireIdentity(root: string): Promise<Identity> {
  const identity = await readIdentity(root);
  if (identity?.hasLog) return identity;
  throw new StorageError('CORRUPT', `${root} holds nothing that a node ever stored`);
}

/** The cluster that begins with a state that is there. */
export type NewCluster = {
  readonly cluster: string;
  readonly members: readonly Member[];
  /** Up to which version of a cluster its program speaks; all that this one knows if left out. */
  readonly maxSupportedVersion?: number;
};

/**
 * What a snapshot says that such a cluster begins with. All that its program speaks is switched on, so that it has a
 * history of its own before anybody is served: numbers of sessions and leases in that state are of another one.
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

/** Makes the data directories of several nodes, all of them or none. */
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
  // one inside of the other: if anything fails, all of them go
  const restoreAll = nodes.reduceRight(
    (work, node) => () => inEmptyDirectory(join(data, `${node}`), work),
    fill,
  );
  return restoreAll();
}

/** Makes a directory for `work` to fill, if need be. If that fails, whatever was made there goes again. */
export async function inEmptyDirectory<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const path = resolve(directory);
  checkEmpty(path);
  const top = await withStorageError('make', path, makeDirectory(path));
  try {
    return await work();
  } catch (error) {
    for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
    if (top !== undefined) rmSync(top, { recursive: true, force: true });
    throw error;
  }
}

/** A start takes the snapshot for one that was received, and goes on from it. */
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
    const remedy = 'name a file that raftmq backup has written, or another copy of it';
    throw new StorageError('CORRUPT', `${path} is no whole backup: ${metadata}; ${remedy}`);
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

/** Fills the directory of a node that begins with a snapshot, and with it a new history. */
export async function createNodeDirectory(
  root: string,
  node: NodeId,
  { cluster, members }: NewCluster,
  source: SnapshotSource,
  origin?: number,
): Promise<SnapshotMetadata> {
  const { snapshotsPath } = nodePaths(root);
  await withStorageError('make', snapshotsPath, makeDirectory(snapshotsPath));
  // First the state, then the name under which a node may use it.
  const metadata = await writeSnapshot(realDisk(snapshotsPath), null, source);
  const origins = { origin: origin ?? metadata.snapshot.checksum };
  const directory = await openDataDirectory(root, { cluster, node, members, ...origins });
  try {
    await directory.change({ version: enabledVersion(metadata.snapshot.configuration) });
  } finally {
    await directory.close();
  }
  return metadata;
}

export function checkEmpty(root: string): void {
  if (!existsSync(root)) return;
  if (!statSync(root).isDirectory()) throw new StorageError('IO', `${root} is no directory`);
  const [first] = readdirSync(root);
  if (first === undefined) return;
  throw new StorageError(
    'IO',
    `${root} holds ${first} already, and only an empty directory is filled: name another one, or move that away`,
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
    `${path} is of cluster ${JSON.stringify(cluster)}, and a new cluster needs a name of its own, so that the old nodes are refused: name one with --cluster`,
  );
}
