import type { SpaceReport } from '../../protocol/peer/node-report.ts';
import { isQuorum, isVoter } from '../../raft/membership/quorum.ts';
import type { Configuration, NodeId } from '../../raft/types.ts';
import { HEADROOM_BYTES, PAGE_OVERHEAD } from '../../storage/space/volume.ts';
import { publishLimit } from '../disk/budget.ts';

/** What a node knows about the disks of its cluster. */
export type ClusterSpace = {
  readonly self: NodeId;
  readonly configuration: Configuration;
  /** This node and the connected peers. The space of a node that is down is of no use. */
  readonly running: ReadonlySet<NodeId>;
  /** The report of this node, and of each other member that has sent one. */
  readonly reports: ReadonlyMap<NodeId, SpaceReport>;
};

/** What a write asks of a disk. */
export type Demand = {
  /** The size of the write. */
  readonly bytes: number;
  /** The live data of the leader, or null if the write adds none. */
  readonly data: number | null;
  readonly isPublish: boolean;
  /** Whether workers need the write, and it adds so few rows that the log's reserve bounds them. */
  readonly isSmallUpkeep?: boolean;
  /** Whether a backlog needs the write in order to drain, and it adds no data or jobs make up for it. */
  readonly isDraining?: boolean;
};

/** Returns how much data a node may hold before it has no space for this write. */
export function limitFor({ dataLimit }: SpaceReport, { bytes, isPublish }: Demand): number {
  // A large publish must not take the tenth that is left for workers. Other writes may overwrite.
  return isPublish ? publishLimit(dataLimit) - PAGE_OVERHEAD * bytes : dataLimit;
}

/**
 * A failed job or a restart must not keep a worker from draining a disk that another program has
 * filled. On any other full disk, the rows would take the room that is left for a snapshot.
 */
export function usesReserve({ canCopy }: SpaceReport, { isSmallUpkeep }: Demand): boolean {
  return isSmallUpkeep === true && !canCopy;
}

/**
 * Returns the space for draining writes on a disk where reclaiming cannot make room for them. Like
 * acknowledgements, they may use the space of the next snapshot, because they make it smaller. One such
 * write needs only its log entry, because the database can wait for the pages that the jobs free.
 */
export function findDrainRoom({ free, largestWrite }: SpaceReport, demand: Demand): number {
  return demand.isDraining && demand.bytes > largestWrite ? free - HEADROOM_BYTES : 0;
}

/** Returns whether a write fits on a node's disk, if necessary after it has reclaimed its garbage. */
export function fits(report: SpaceReport | undefined, demand: Demand): boolean {
  if (!report || usesReserve(report, demand)) return true;
  const { bytes, data } = demand;
  if (bytes < findDrainRoom(report, demand)) return true;
  return bytes <= report.largestWrite && (data === null || data < limitFor(report, demand));
}

/**
 * Returns the voters that should lead in place of this node. There are none unless the write does
 * not fit here, and fits on a quorum of other disks.
 */
export function findSuccessors(cluster: ClusterSpace, demand: Demand): readonly NodeId[] {
  const { self, configuration, running, reports } = cluster;
  const own = reports.get(self);
  if (fits(own, demand)) return [];
  const isSuitable = (id: NodeId): boolean =>
    running.has(id) && reports.get(id)?.volume !== own?.volume && fits(reports.get(id), demand);
  return isQuorum(configuration, isSuitable) ? configuration.voters.filter(isSuitable) : [];
}

/** Returns true if this node is a voter, and the others cannot commit an entry without it. */
export function isNeeded(cluster: ClusterSpace, leader: NodeId | null): boolean {
  const { self, configuration, running, reports } = cluster;
  const canStore = (id: NodeId): boolean =>
    id !== self && running.has(id) && (id === leader || reports.get(id)?.largestWrite !== 0);
  return isVoter(configuration, self) && !isQuorum(configuration, canStore);
}
