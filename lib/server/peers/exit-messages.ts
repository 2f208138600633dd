import type { PeerRejection } from '../../protocol/peer/handshake.ts';
import { upgradeAdvice } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';

/** Explains to the operator why a peer rejected node `self`, and what to do about it. */
export function describeRejection(
  rejection: PeerRejection,
  self: NodeId,
  maxSupported: number,
): string {
  const { from, cluster, index } = rejection;
  switch (rejection.reason) {
    case 'outdated':
      return describeUnsupportedVersion(rejection.version, maxSupported);
    case 'wiped':
      return `incarnation mismatch: node ${from} knows member ${self} with a different data directory. Either the directory was lost, along with the votes and entries it had acknowledged, or another process is using ID ${self}. Restart this node with its original directory. If that is lost, remove the member (raftmq remove ${self}) and start this node with --join, or give it a new ID.`;
    case 'forgetful':
      return `acknowledged entries are missing: this node acknowledged entry ${index} to the leader (node ${from}), but its log does not contain that entry. Either the data directory was replaced with an older copy, or the disk lost writes in a power failure (check that it honors fsync). Put the current directory back. If that is lost, remove the member (raftmq remove ${self}) and start this node with --join and an empty data directory.`;
    case 'removed':
      return `not a cluster member: node ${from} reports that node ${self} is not an initial member and has not been added. Start this node with an empty data directory and --join with the client endpoint of a member.`;
    case 'twin':
      return `duplicate process: node ${from} reports that an older process is running as node ${self} with the same data. A data directory and its copy must never run at the same time: both vote and acknowledge entries as one node, so writes acknowledged in the meantime may be lost. Stop one of the two permanently.`;
    case 'history':
      return `cluster ID mismatch: node ${from} belongs to a different cluster with the same name. Either this node's data predates a re-creation, restore or recovery, or the two nodes were restored from different backups. If node ${from} is in the correct cluster, move the data directory of node ${self} aside and restart with an empty one. When restoring, use the same backup on every node.`;
    case 'foreign':
      return `cluster name mismatch: node ${from} belongs to the cluster ${JSON.stringify(cluster)}. Correct the "cluster" setting or the node addresses.`;
  }
}

export function describeReplacedQuorum(self: NodeId): string {
  return `stale data directory: a majority of the members are running with different data than node ${self} has on record, so this node's data predates a re-creation, restore or recovery of the cluster. If the running cluster is the correct one, move the data directory of node ${self} aside and restart with an empty one. If the running cluster lacks data that this node has, recover it first (raftmq recover).`;
}

export function describeUnsupportedVersion(version: number, maxSupported: number): string {
  return `unsupported cluster version: the cluster has switched to version ${version}, but this node supports at most version ${maxSupported}; ${upgradeAdvice(version)}`;
}
