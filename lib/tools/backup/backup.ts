import { type Snapshot, toSnapshotMembership } from '../../raft/log/snapshot.ts';
import { isFeatureEnabled, NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../raft/membership/quorum.ts';
import { revisionAfterRestore } from '../../raft/restore.ts';
import type { Configuration, Member } from '../../raft/types.ts';
import { readIdentity } from '../../storage/data-dir/data-directory.ts';
import type { Identity } from '../../storage/data-dir/identity.ts';
import type { SnapshotInfo } from '../../storage/snapshot/content.ts';
import { StorageError } from '../../util/errors.ts';
import { isEmbedded } from './embedded-cluster.ts';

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

/** Receives a message about a problem that does not stop the command. */
export type Warn = (message: string) => void;

/** Warns if a new cluster whose data has the revision `rev` will not skip to a higher one. */
export function checkFences(rev: number, warn: Warn): void {
  if (revisionAfterRestore(Date.now()) > rev) return;
  warn(
    `fencing tokens may go back, because the clock (${new Date().toISOString()}) is too early for ` +
      `rev ${rev}; correct it before you start the nodes, or reset the largest token that each ` +
      'protected resource has stored',
  );
}

/**
 * A new name makes the old and the new nodes reject each other. An embedded cluster has its name in
 * the application's code, so it may keep it, provided that its nodes compare cluster IDs instead.
 */
export function checkNewClusterName(
  path: string,
  oldName: string,
  oldConfiguration: Configuration,
  { cluster }: NewCluster,
): void {
  if (oldName !== cluster) return;
  if (isEmbedded(oldConfiguration) && isFeatureEnabled(oldConfiguration, 'clusterId')) return;
  throw new StorageError(
    'FOREIGN',
    `${path} is from cluster ${JSON.stringify(cluster)}, and the new cluster needs a different ` +
      'name so that it rejects the old nodes: set one with --cluster',
  );
}
