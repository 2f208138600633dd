import type { ClusterInfo } from '../../protocol/peer/handshake.ts';
import { isFeatureEnabled } from '../../raft/membership/cluster-version.ts';
import type { NodeId } from '../../raft/types.ts';
import { checksum } from '../../util/checksum.ts';
import type { RaftContext } from '../context.ts';
import type { AddressBook } from './address-book.ts';

/**
 * An origin says how a cluster's log began:
 *
 * - Below `STARTED_EMPTY`, it is derived from the checksum of the snapshot that was restored or recovered.
 * - `STARTED_EMPTY` means that the log began at entry 1.
 * - Above that, it also holds a checksum of the initial members' IDs. A node reports this form once
 *   its cluster has recorded it, because until then it may still be added to another cluster.
 */
export const STARTED_EMPTY = 2 ** 32;

export function isBackup(origin: number | null): origin is number {
  return origin !== null && origin < STARTED_EMPTY;
}

/** Returns true if both origins are the same backup, or if neither is a backup. */
export function isSameSource(a: number | null, b: number | null): boolean {
  return a === b || !(isBackup(a) || isBackup(b));
}

function hasInitialMembers(origin: number | null): boolean {
  return origin !== null && origin > STARTED_EMPTY;
}

type OriginContext = Pick<RaftContext, 'identity' | 'initialMembers'>;

/**
 * Distinguishes clusters while one of two nodes has no cluster ID. Raft assumes that entries with
 * the same index and term are equal, which holds only for logs with the same origin.
 */
export class OriginCheck {
  readonly #context: OriginContext;
  readonly #addressBook: AddressBook;
  /** The origin of an initial member that was not restored, or null for any other node. */
  readonly #emptyOrigin: number | null;
  /** The origin that a node of this cluster reported, if this node was not restored itself. */
  #inherited: number | null = null;
  /** A cluster ID that a node with this node's backup reported. */
  #clusterIdOfBackup: number | null = null;

  constructor(context: OriginContext, addressBook: AddressBook) {
    this.#context = context;
    this.#addressBook = addressBook;
    const ids = (context.initialMembers ?? []).map(({ id }) => id).sort((a, b) => a - b);
    this.#emptyOrigin =
      ids.length === 0 ? null : STARTED_EMPTY + 1 + checksum(Buffer.from(ids.join()));
  }

  /** This node's origin, or null if it has joined and has not learned its cluster's origin yet. */
  get origin(): number | null {
    const { node, incarnation, origin } = this.#context.identity;
    const backup = origin ?? this.#inherited;
    if (isBackup(backup) || this.#emptyOrigin === null) return backup;
    return this.isPinned(node, incarnation) ? this.#emptyOrigin : STARTED_EMPTY;
  }

  /**
   * Learns from a report that has passed the checks. A node that joined inherits the origin of its
   * cluster, so that it can check an initial member that starts late.
   *
   * @param clusterId this node's cluster ID.
   */
  onAccepted(report: ClusterInfo, clusterId: number | null): void {
    const { from, incarnation, origin } = report;
    if (origin === null) return;
    if (isBackup(origin) && origin === this.origin) {
      this.#clusterIdOfBackup = report.clusterId ?? this.#clusterIdOfBackup;
    }
    const isSameCluster =
      (clusterId !== null && clusterId === report.clusterId) ||
      this.isPinned(from, incarnation) ||
      this.#addressBook.status.leader === from;
    if (!isSameCluster || isBackup(this.#inherited)) return;
    this.#inherited = Math.min(origin, STARTED_EMPTY);
  }

  /** @param clusterId this node's cluster ID. Either it or the sender's is null. */
  isMismatch(report: ClusterInfo, clusterId: number | null): boolean {
    const own = this.origin;
    const peer = report.origin;
    if (isBackup(own) && isBackup(peer)) return own !== peer;
    if (this.isPinned(report.from, report.incarnation)) return false;
    if (isBackup(own)) return !this.#belongsToRestoredCluster(report);
    const isPinnedByPeer = report.receiverIncarnation === this.#context.identity.incarnation;
    if (!isBackup(peer)) {
      return hasInitialMembers(own) && hasInitialMembers(peer) && own !== peer && !isPinnedByPeer;
    }
    if (clusterId !== null) return true;
    return own !== null && !(isPinnedByPeer && this.#canFollowRestoredCluster());
  }

  /** Checks a peer that reports no backup, on behalf of a node that has one. */
  #belongsToRestoredCluster({ from, origin, clusterId, details }: ClusterInfo): boolean {
    if (clusterId !== null && clusterId === this.#clusterIdOfBackup) return true;
    // A node that started empty belongs only if an operator has added it, which makes it a learner.
    if (origin !== null) return this.#addressBook.status.configuration.learners.includes(from);
    // The peer is joining.
    return !this.#addressBook.isCheckingOrigins || details.isLogEmpty;
  }

  /** True if the log is empty, or holds only the first snapshot of a restored cluster. */
  #canFollowRestoredCluster(): boolean {
    const { first, last, configuration } = this.#addressBook.status;
    return last === 0 || (first > 1 && isFeatureEnabled(configuration, 'clusterId'));
  }

  /** True if this node's configuration has recorded that incarnation of a member. */
  isPinned(id: NodeId, incarnation: number): boolean {
    const { members } = this.#addressBook.status.configuration;
    return members.some((member) => member.id === id && member.incarnation === incarnation);
  }
}
