import type { ClusterInfo } from '../../protocol/peer/handshake.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { RaftContext } from '../context.ts';
import type { AddressBook } from './address-book.ts';
import { OriginCheck } from './origin-check.ts';

/** A peer repeats its report every two seconds, so an older one than this is out of date. */
const REPORT_TTL_MS = 5000;

/** The sender of a message: a node ID and the incarnation of its data directory. */
type Sender = Pick<ClusterInfo, 'from' | 'incarnation'>;

/**
 * Detects peers that belong to a different cluster with the same name. Node IDs and addresses
 * cannot show this, because a re-created, restored or recovered cluster reuses them. Nodes
 * therefore exchange cluster ID reports (`ClusterInfo` messages).
 */
export class ClusterIdCheck {
  readonly #context: RaftContext;
  readonly #addressBook: AddressBook;
  readonly #origins: OriginCheck;
  /** The latest report received under each node ID. */
  readonly #reports = new Map<NodeId, ClusterInfo & { readonly receivedAt: Millis }>();
  /** For each node ID, the incarnation that rejected this node for a cluster ID mismatch. */
  readonly #rejectedBy = new Map<NodeId, number>();
  /** The committed cluster ID, or null if the cluster has none or this node has not seen it yet. */
  clusterId: number | null;

  constructor(context: RaftContext, addressBook: AddressBook) {
    this.#context = context;
    this.#addressBook = addressBook;
    this.#origins = new OriginCheck(context, addressBook);
    this.clusterId = context.identity.clusterId ?? null;
  }

  /** How this node's cluster started (see origin-check.ts). */
  get origin(): number | null {
    return this.#origins.origin;
  }

  /** Adopts and persists a newly committed cluster ID. */
  onConfigurationChanged(status: RaftStatus): void {
    const clusterId = committedClusterId(status);
    if (clusterId === null || clusterId === this.clusterId) return;
    this.clusterId = clusterId;
    this.#addressBook.onClusterIdCommitted();
    this.#context.persistIdentity({ history: clusterId });
  }

  /** Creates this node's report for a peer. */
  createReport(to: NodeId): Omit<ClusterInfo, 'kind' | 'details' | keyof Sender> {
    return {
      clusterId: this.clusterId,
      origin: this.origin,
      receiverIncarnation: this.#addressBook.member(to)?.incarnation ?? null,
      hasLeader: this.#addressBook.hasOwnLeader,
    };
  }

  onReport(report: ClusterInfo): void {
    this.#reports.set(report.from, { ...report, receivedAt: this.#context.clock.now() });
    if (!this.checkMismatch(report)) this.#origins.onAccepted(report, this.clusterId);
  }

  /**
   * Records a mismatch that a peer reported, since a leader can detect one before this node can.
   */
  onRejectedBy({ from, incarnation }: Sender): void {
    this.#rejectedBy.set(from, incarnation);
    this.#addressBook.recordClusterCheck(from, incarnation, true);
  }

  /**
   * Returns true if the sender is known to belong to a different cluster. Passes the result to the
   * address book, which drops Raft messages from such a sender.
   */
  checkMismatch(sender: Sender): boolean {
    const report = this.findReport(sender);
    if (report === null) return false;
    const isMismatch = this.#isMismatch(report);
    this.#addressBook.recordClusterCheck(sender.from, sender.incarnation, isMismatch);
    return isMismatch;
  }

  /** True if the sender has a different incarnation on record for this node's ID. */
  expectsOtherIncarnation(sender: Sender): boolean {
    const expected = this.findReport(sender)?.receiverIncarnation ?? null;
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
    return this.clusterId === null || report.clusterId !== this.clusterId;
  }

  /** Returns the latest report under a node ID, unless the node has stopped sending reports. */
  findRecentReport(id: NodeId): ClusterInfo | null {
    const report = this.#reports.get(id);
    return report && this.#context.clock.now() - report.receivedAt < REPORT_TTL_MS ? report : null;
  }

  findReport({ from, incarnation }: Sender): ClusterInfo | null {
    const report = this.#reports.get(from);
    return report?.incarnation === incarnation ? report : null;
  }

  #isMismatch(report: ClusterInfo): boolean {
    const { from, incarnation, clusterId: peerClusterId } = report;
    const { role, configuration } = this.#addressBook.status;
    const isLeader = role === 'leader';
    // A leader's log holds every committed entry, even before the leader knows its commit index.
    const clusterId = this.clusterId ?? (isLeader ? configuration.history : null) ?? null;
    if (peerClusterId !== null && clusterId !== null) return peerClusterId !== clusterId;
    if (this.#rejectedBy.get(from) === incarnation) return true;
    // If the leader has no cluster ID, its members can have one only from a successor that it has missed.
    if (peerClusterId !== null && isLeader) return !this.#origins.isPinned(from, incarnation);
    return this.#origins.isMismatch(report, clusterId);
  }
}
