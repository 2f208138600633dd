import type { ClusterInfo } from '../../protocol/peer/handshake.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';
import type { AddressBook } from './address-book.ts';

/** The sender of a message: a node ID and the incarnation of its data directory. */
type Sender = Pick<ClusterInfo, 'from' | 'incarnation'>;

/**
 * Detects peers that belong to a different cluster with the same name. Node IDs and addresses
 * cannot show this, because a re-created, restored or recovered cluster reuses them. Nodes
 * therefore exchange cluster ID reports (`ClusterInfo` messages).
 */
export class ClusterIdCheck {
  readonly #context: Pick<RaftContext, 'identity' | 'persistIdentity'>;
  readonly #addressBook: AddressBook;
  /** The latest report received under each node ID. */
  readonly #reports = new Map<NodeId, ClusterInfo>();
  /** For each node ID, the incarnation that rejected this node for a cluster ID mismatch. */
  readonly #rejectedBy = new Map<NodeId, number>();
  #clusterId: number | null;

  constructor(
    context: Pick<RaftContext, 'identity' | 'persistIdentity'>,
    addressBook: AddressBook,
  ) {
    this.#context = context;
    this.#addressBook = addressBook;
    this.#clusterId = context.identity.clusterId ?? null;
  }

  /** The committed cluster ID, or null if the cluster has none or this node has not seen it yet. */
  get clusterId(): number | null {
    return this.#clusterId;
  }

  /** Adopts and persists a newly committed cluster ID. */
  onConfigurationChanged(status: RaftStatus): void {
    const clusterId = committedClusterId(status);
    if (clusterId === null || clusterId === this.#clusterId) return;
    this.#clusterId = clusterId;
    this.#addressBook.onClusterIdCommitted();
    this.#context.persistIdentity({ history: clusterId });
  }

  /** Creates this node's report for a peer. */
  createReport(to: NodeId): Omit<ClusterInfo, 'kind' | keyof Sender> {
    return {
      clusterId: this.#clusterId,
      origin: this.#context.identity.origin ?? null,
      receiverIncarnation: this.#addressBook.member(to)?.incarnation ?? null,
      hasLeader: this.#addressBook.status.leader !== null,
    };
  }

  onReport(report: ClusterInfo): void {
    this.#reports.set(report.from, report);
    this.checkMismatch(report);
  }

  /**
   * Records a mismatch that a peer reported, since a leader can detect one before this node can.
   */
  onRejectedBy({ from, incarnation }: Sender): void {
    this.#rejectedBy.set(from, incarnation);
    this.#addressBook.recordClusterCheck(from, incarnation, true);
  }

  hasReported(sender: Sender): boolean {
    return this.#findReport(sender) !== null;
  }

  /**
   * Returns true if the sender is known to belong to a different cluster. Passes the result to the
   * address book, which drops Raft messages from such a sender.
   */
  checkMismatch(sender: Sender): boolean {
    const report = this.#findReport(sender);
    if (report === null) return false;
    const isMismatch = this.#isMismatch(report);
    this.#addressBook.recordClusterCheck(sender.from, sender.incarnation, isMismatch);
    return isMismatch;
  }

  /** True if the sender has a different incarnation on record for this node's ID. */
  expectsOtherIncarnation(sender: Sender): boolean {
    const expected = this.#findReport(sender)?.receiverIncarnation ?? null;
    return expected !== null && expected !== this.#context.identity.incarnation;
  }

  /**
   * True if a node of another working cluster has taken over a member's ID. A new incarnation with
   * this node's cluster ID does not count: that member was removed and added again.
   */
  isReplaced(id: NodeId): boolean {
    const report = this.#reports.get(id);
    const recorded = this.#addressBook.member(id)?.incarnation ?? null;
    if (!report?.hasLeader || recorded === null || report.incarnation === recorded) return false;
    return this.#clusterId === null || report.clusterId !== this.#clusterId;
  }

  #findReport({ from, incarnation }: Sender): ClusterInfo | null {
    const report = this.#reports.get(from);
    return report?.incarnation === incarnation ? report : null;
  }

  #isMismatch({
    from,
    incarnation,
    clusterId: peerClusterId,
    origin: peerOrigin,
  }: ClusterInfo): boolean {
    if (this.#rejectedBy.get(from) === incarnation) return true;
    const { role, configuration } = this.#addressBook.status;
    const isLeader = role === 'leader';
    // A leader's log holds every committed entry, even before the leader knows its commit index.
    const clusterId = this.#clusterId ?? (isLeader ? configuration.history : null) ?? null;
    if (peerClusterId !== null && clusterId !== null) return peerClusterId !== clusterId;
    // A lagging node may lack the cluster ID, but it knows which backup it was restored from.
    const origin = this.#context.identity.origin ?? null;
    if (peerOrigin !== null && origin !== null && peerOrigin !== origin) return true;
    // If the leader has no cluster ID, no node of its cluster can have one.
    return peerClusterId !== null && isLeader;
  }
}
