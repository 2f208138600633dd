import type { PeerRejection } from '../../protocol/peer/handshake.ts';
import { upgradeAdvice } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import type { MachineMismatch } from './machine-check.ts';
import { isBackup } from './origin-check.ts';

/** Names the flag of `raftmq node`, and the option of an embedded node. */
const JOIN = '--join (or autoJoin)';

/** Explains to the operator why a peer rejected node `self`, and what to do about it. */
export function describeRejection(
  rejection: PeerRejection,
  self: NodeId,
  maxSupported: number,
): string {
  const { from, cluster, index } = rejection;
  switch (rejection.reason) {
    case 'VersionUnsupported':
      return describeUnsupportedVersion(rejection.version, maxSupported);
    case 'IncarnationMismatch':
      return `incarnation mismatch: node ${from} knows member ${self} with a different data directory. Either the directory was lost, along with the votes and entries it had acknowledged, or another process is using ID ${self}. Restart this node with its original directory. If that is lost, remove the member (raftmq remove ${self}) and start this node with ${JOIN}, or give it a new ID and other addresses. If a majority has lost its data, run raftmq recover on a node that has it, or restore a backup.`;
    case 'LogRegression':
      return `acknowledged entries are missing: this node acknowledged entry ${index} to the leader (node ${from}), but its log does not contain that entry. Either the data directory was replaced with an older copy, or the disk lost writes in a power failure (check that it honors fsync). Put the current directory back. If that is lost, remove the member (raftmq remove ${self}) and start this node with ${JOIN} and an empty data directory.`;
    case 'NotMember':
      return `not a cluster member: node ${from} reports that node ${self} is not an initial member and has not been added. Start this node with an empty data directory and ${JOIN}.`;
    case 'DuplicateProcess':
      return `duplicate process: node ${from} reports that an older process is running as node ${self} with the same data. A data directory and its copy must never run at the same time: both vote and acknowledge entries as one node, so writes acknowledged in the meantime may be lost. Stop one of the two permanently.`;
    case 'ClusterIdMismatch':
      return describeClusterIdMismatch(self, from);
    case 'ClusterNameMismatch':
      return `cluster name mismatch: node ${from} belongs to the cluster ${JSON.stringify(cluster)}. Correct the "cluster" setting or the node addresses.`;
  }
}

/**
 * Explains to the operator why node `self` has a different origin than the cluster of `peer`, or
 * returns null if the origins do not explain the mismatch. Only this node is known to be wrong, so
 * the advice never discards the data of another.
 */
export function describeOriginMismatch(
  self: { readonly id: NodeId; readonly origin: number | null },
  peer: { readonly id: NodeId; readonly origin: number | null },
): string | null {
  if (self.origin === peer.origin) return null;
  const join = `move the data directory of node ${self.id} aside and start it with ${JOIN}`;
  if (isBackup(self.origin)) {
    const other = isBackup(peer.origin)
      ? 'a different one, or at another cluster version'
      : 'no backup';
    const remedy = isBackup(peer.origin)
      ? `, or restore their backup on node ${self.id} with the release and the clusterVersion that restored them`
      : '';
    return `origin mismatch: node ${self.id} was restored from a backup, but the cluster of node ${peer.id} started from ${other}. The data of node ${self.id} is unchanged. To join the other nodes, ${join}${remedy}. To use this node's backup instead, restore it on every node into new data directories, and keep the current ones: they may hold acknowledged writes.`;
  }
  if (!isBackup(peer.origin)) return null;
  return `origin mismatch: the cluster of node ${peer.id} was restored or recovered, but node ${self.id} started with an empty data directory. To add it to that cluster, ${join}, or restore the same backup on it.`;
}

export function describeClusterIdMismatch(self: NodeId, peer: NodeId): string {
  return `cluster ID mismatch: node ${peer} belongs to a different cluster with the same name. Either this node's data predates a re-creation, restore or recovery, or the two clusters were created separately. If node ${peer} is in the correct cluster, move the data directory of node ${self} aside and start it with ${JOIN}.`;
}

export function describeLostData(self: NodeId, peer: NodeId): string {
  return `lost data directory: node ${self} started empty and created a cluster of its own, but node ${peer} is in a running cluster that knows member ${self} with a different data directory. Restart this node with its original directory. If that is lost, remove the member in the running cluster (raftmq remove ${self}), move the new directory aside, and start this node with ${JOIN}.`;
}

export function describeMachineMismatch(self: NodeId, { kind, problem }: MachineMismatch): string {
  if (kind === 'selfOutdated') return `${problem}. Upgrade the application on node ${self}.`;
  return `${problem}. Start node ${self} with the same program as the other nodes. If it was added by mistake, remove it (raftmq remove ${self}).`;
}

export function describeReplacedQuorum(self: NodeId): string {
  return `stale data directory: a majority of the members are running with different data than node ${self} has on record, so this node's data predates a re-creation, restore or recovery of the cluster. If the running cluster is the correct one, move the data directory of node ${self} aside and start it with ${JOIN}. If the running cluster lacks data that this node has, recover it first (raftmq recover).`;
}

export function describeUnsupportedVersion(version: number, maxSupported: number): string {
  return `unsupported cluster version: the cluster has switched to version ${version}, but this node supports at most version ${maxSupported}; ${upgradeAdvice(version)}`;
}
