import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import { enabledVersion, NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../raft/membership/quorum.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import { identityIn, openDataDirectory, pathsIn } from '../../storage/data-dir/data-directory.ts';
import { type Identity, refuseIfOutdated } from '../../storage/data-dir/identity.ts';
import { withFile } from '../../storage/fs/files.ts';
import { fromSystem, makeDirectory, readOnlyDisk, realDisk } from '../../storage/fs/node-disk.ts';
import { newestWhole } from '../../storage/recover-node.ts';
import {
  type About,
  HeldSnapshot,
  type Source,
  writeSnapshot,
} from '../../storage/snapshot/content.ts';
import { type Label, readLabel } from '../../storage/snapshot/format.ts';
import { StorageError } from '../../util/errors.ts';
import { snapshotsIn } from '../doctor/check-snapshots.ts';

/** Copies the newest whole snapshot of a node, which may run: a snapshot never changes. Every byte is checked. */
export async function backUp(root: string, out: string): Promise<Label> {
  const file = resolve(out);
  refuseIfThere(file);
  const { cluster } = await identityOf(root);
  const { held } = await snapshotsIn(root, cluster);
  const newest = await newestWhole(held, 0);
  if (newest !== null) {
    const source = newest.source({ ...newest.label, isReceived: false });
    return await writeSnapshot(realDisk(dirname(file)), basename(file), source);
  }
  throw new StorageError(
    'CORRUPT',
    `${pathsIn(root).snapshotsPath} holds no snapshot that is whole: start the node if it does not run, ask it for one (raftmq snapshot), and try again`,
  );
}

export function refuseIfThere(path: string): void {
  if (!existsSync(path)) return;
  throw new StorageError('IO', `${path} exists already: name another one, or move it away`);
}

export async function identityOf(root: string): Promise<Identity> {
  const found = await identityIn(root);
  if (found?.hasLog) return found;
  throw new StorageError('CORRUPT', `${root} holds nothing that a node ever stored`);
}

/** The cluster that begins with a state that is there. */
export type NewCluster = {
  readonly cluster: string;
  readonly members: readonly Member[];
  /** Up to which version of a cluster its program speaks; all that this one knows if left out. */
  readonly speaks?: number;
};

/**
 * What a snapshot says that such a cluster begins with. All that its program speaks is switched on, so that it has a
 * history of its own before anybody is served: numbers of sessions and leases in that state are of another one.
 */
export function beginning(
  { cluster, members, speaks = NEWEST_VERSION }: NewCluster,
  { index, term, rev }: Pick<Snapshot, 'index' | 'term' | 'rev'>,
): About {
  const from = toSnapshotMembership({
    index,
    configuration: bootstrapConfiguration(members, speaks),
  });
  return { cluster, snapshot: { index, term, rev, ...from }, isReceived: true };
}

/** Makes the data directories of several nodes, all of them or none. */
export function restoreNodes(
  file: string,
  data: string,
  nodes: readonly NodeId[],
  founded: NewCluster,
): Promise<readonly Label[]> {
  for (const node of nodes) refuseUnlessEmpty(join(data, `${node}`));
  const fill = async (): Promise<readonly Label[]> => {
    const labels: Label[] = [];
    for (const node of nodes) labels.push(await restoreNode(file, data, node, founded));
    return labels;
  };
  // one inside of the other: if anything fails, all of them go
  const inAll = nodes.reduceRight(
    (work, node) => () => inEmptyDirectory(join(data, `${node}`), work),
    fill,
  );
  return inAll();
}

/** Makes a directory for `work` to fill, if need be. If that fails, whatever was made there goes again. */
export async function inEmptyDirectory<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const path = resolve(directory);
  refuseUnlessEmpty(path);
  const top = await fromSystem('make', path, makeDirectory(path));
  try {
    return await work();
  } catch (reason) {
    for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
    if (top !== undefined) rmSync(top, { recursive: true, force: true });
    throw reason;
  }
}

/** A start takes the snapshot for one that was received, and goes on from it. */
async function restoreNode(
  file: string,
  data: string,
  node: NodeId,
  founded: NewCluster,
): Promise<Label> {
  const path = resolve(file);
  const [disk, name] = [readOnlyDisk(dirname(path)), basename(path)];
  const label = await withFile(disk, name, readLabel);
  if (typeof label === 'string') {
    const remedy = 'name a file that raftmq backup has written, or another copy of it';
    throw new StorageError('CORRUPT', `${path} is no whole backup: ${label}; ${remedy}`);
  }
  refuseSameName(path, label, founded.cluster);
  refuseIfOutdated(path, enabledVersion(label.snapshot.configuration), founded.speaks);
  const held = new HeldSnapshot(disk, label, name);
  const source = held.source(beginning(founded, label.snapshot));
  return makeNode(join(data, `${node}`), node, founded, source, label.snapshot.checksum);
}

/** Fills the directory of a node that begins with a snapshot, and with it a new history. */
export async function makeNode(
  root: string,
  node: NodeId,
  { cluster, members }: NewCluster,
  source: Source,
  origin?: number,
): Promise<Label> {
  const { snapshotsPath } = pathsIn(root);
  await fromSystem('make', snapshotsPath, makeDirectory(snapshotsPath));
  // First the state, then the name under which a node may use it.
  const label = await writeSnapshot(realDisk(snapshotsPath), null, source);
  const begun = { origin: origin ?? label.snapshot.checksum };
  const directory = await openDataDirectory(root, { cluster, node, members, ...begun });
  try {
    await directory.change({ version: enabledVersion(label.snapshot.configuration) });
  } finally {
    await directory.close();
  }
  return label;
}

export function refuseUnlessEmpty(root: string): void {
  if (!existsSync(root)) return;
  if (!statSync(root).isDirectory()) throw new StorageError('IO', `${root} is no directory`);
  const [first] = readdirSync(root);
  if (first === undefined) return;
  throw new StorageError(
    'IO',
    `${root} holds ${first} already, and only an empty directory is filled: name another one, or move that away`,
  );
}

export function refuseSameName(
  path: string,
  label: { readonly cluster: string },
  cluster: string,
): void {
  if (label.cluster !== cluster) return;
  throw new StorageError(
    'FOREIGN',
    `${path} is of cluster ${JSON.stringify(cluster)}, and a new cluster needs a name of its own, so that the old nodes are refused: name one with --cluster`,
  );
}
