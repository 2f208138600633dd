import { isQuorum, isVoter } from '../../../raft/membership/quorum.ts';
import type { Configuration, NodeId } from '../../../raft/types.ts';
import type { SpaceReport } from './reports.ts';

/** What a node knows about the disks of its cluster. */
export type ClusterSpace = {
  readonly self: NodeId;
  readonly configuration: Configuration;
  /** This node and the connected peers. The space of a node that is down is of no use. */
  readonly running: ReadonlySet<NodeId>;
  /** The report of this node, and of each other member that is short of space. */
  readonly reports: ReadonlyMap<NodeId, SpaceReport>;
};

/**
 * Returns the voters that should lead in place of this node. There are none unless this node is out
 * of space, and a quorum has space on other disks.
 */
export function findSuccessors(cluster: ClusterSpace): readonly NodeId[] {
  const { self, configuration, reports } = cluster;
  const own = reports.get(self);
  if (!own || hasRoom(own)) return [];
  const isSuitable = (id: NodeId): boolean =>
    canStore(cluster, id) && reports.get(id)?.volume !== own.volume;
  return isQuorum(configuration, isSuitable) ? configuration.voters.filter(isSuitable) : [];
}

/** Returns true if this node is a voter, and the others cannot commit growing writes without it. */
export function isNeeded(cluster: ClusterSpace): boolean {
  const { self, configuration } = cluster;
  const canReplace = (id: NodeId): boolean => id !== self && canStore(cluster, id);
  return isVoter(configuration, self) && !isQuorum(configuration, canReplace);
}

function canStore({ running, reports }: ClusterSpace, id: NodeId): boolean {
  const report = reports.get(id);
  return running.has(id) && (!report || hasRoom(report));
}

function hasRoom({ isFull, writable }: SpaceReport): boolean {
  return !isFull && writable > 0;
}
