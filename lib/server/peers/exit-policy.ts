import type { ClusterInfo, PeerRejection } from '../../protocol/peer/handshake.ts';
import { enabledVersion } from '../../raft/membership/cluster-version.ts';
import { isQuorum, isSoleMember } from '../../raft/membership/quorum.ts';
import { committedConfiguration } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import { IdentityError, NotMemberError, UnsupportedVersionError } from '../../util/errors.ts';
import type { RaftContext } from '../context.ts';
import { type AddressBook, isAdditionCommitted, matchesIncarnation } from './address-book.ts';
import type { ClusterIdCheck } from './cluster-id-check.ts';
import {
  describeClusterIdMismatch,
  describeLostData,
  describeMachineMismatch,
  describeOriginMismatch,
  describeRejection,
  describeReplacedQuorum,
  describeUnsupportedVersion,
} from './exit-messages.ts';
import type { MachineMismatch } from './machine-check.ts';
import { isBackup, isSameSource } from './origin-check.ts';

/** After this long without a leader, a node accepts evidence that its own data is stale. */
const LEADERLESS_TIMEOUT_MS = 5000;
/** Nodes that were started together are all running after this long, even on a slow host. */
const STARTUP_TIMEOUT_MS = 30_000;

type ExitContext = RaftContext & {
  readonly addressBook: AddressBook;
  /** The highest cluster version that this node supports. */
  readonly maxSupported: number;
  readonly clusterIds: ClusterIdCheck;
};

/**
 * Decides whether this node must exit because of what the handshake found. A removed member shuts
 * down gracefully; in every other case a method of this class throws an `IdentityError`.
 *
 * A rejection alone is not enough to exit. Its sender may lag behind, or may be the one with stale
 * data, and a single such peer must not stop a healthy cluster.
 */
export class ExitPolicy {
  readonly #context: ExitContext;
  /** Null while a leader is known. */
  #leaderlessSince: Millis | null;
  /**
   * The IDs of the nodes of another cluster that have rejected this node since it lost its leader.
   */
  readonly #rejectingNodes = new Set<NodeId>();
  /** While this node waits to be added, its configuration index at startup; otherwise null. */
  #joiningFromIndex: Index | null;
  #isRemoved = false;

  constructor(context: ExitContext) {
    this.#context = context;
    this.#leaderlessSince = context.clock.now();
    this.#joiningFromIndex = context.isJoining
      ? context.addressBook.status.configurationIndex
      : null;
  }

  onStatus({ leader, configurationIndex }: RaftStatus): void {
    if (leader !== null) this.#leaderlessSince = null;
    else if (this.#leaderlessSince === null) {
      this.#leaderlessSince = this.#context.clock.now();
      this.#rejectingNodes.clear();
    }
    // A newer configuration can only come from a leader that has added this node.
    if (this.#joiningFromIndex !== null && configurationIndex > this.#joiningFromIndex) {
      this.#joiningFromIndex = null;
    }
  }

  /**
   * @throws {IdentityError} if the latest configuration, committed or not, enables a cluster
   * version that this node does not support.
   */
  exitIfVersionUnsupported({ configuration }: RaftStatus): void {
    const version = enabledVersion(configuration);
    const { maxSupported } = this.#context;
    if (version <= maxSupported) return;
    throw new UnsupportedVersionError(describeUnsupportedVersion(version, maxSupported));
  }

  /** @throws {IdentityError} if a quorum of the members has been replaced by another cluster. */
  exitIfQuorumReplaced(): void {
    const { clusterIds, identity, addressBook } = this.#context;
    if (!this.#isLeaderlessFor(LEADERLESS_TIMEOUT_MS)) return;
    if (!isQuorum(addressBook.status.configuration, (id) => clusterIds.isReplaced(id))) return;
    throw new IdentityError(describeReplacedQuorum(identity.node));
  }

  /**
   * Handles the report of a node from another cluster. Nodes without a leader send no rejections,
   * so a node must notice by itself that it is in the minority.
   *
   * @throws {IdentityError} if a quorum of the members agrees on a different origin, or if this node
   * has lost its data.
   */
  onOtherCluster(report: ClusterInfo): void {
    const { clusterIds } = this.#context;
    this.#checkFormerCluster(report);
    if (clusterIds.clusterId !== null) return;
    const agrees = (other: ClusterInfo): boolean =>
      isSameSource(other.origin, report.origin) && clusterIds.checkMismatch(other);
    if (this.#isOutnumbered(report, agrees)) throw this.#createOtherClusterError(report);
  }

  /**
   * A node that is listed alone needs nobody to create a cluster, so it does that after losing its
   * data too. Its former cluster then still has another incarnation on record for it. The node exits
   * only if that cluster is running and it has accepted no writes itself. Otherwise the sender may be
   * the stale one, or an operator has to choose between two sets of data.
   */
  #checkFormerCluster(report: ClusterInfo): void {
    const { clusterIds, addressBook, identity, stateMachine, logger } = this.#context;
    const isAlone = isSoleMember(addressBook.status.configuration, identity.node);
    if (!isAlone || !clusterIds.expectsOtherIncarnation(report) || isBackup(clusterIds.origin))
      return;
    if (report.hasLeader && stateMachine.rev === 0) {
      throw new IdentityError(describeLostData(identity.node, report.from));
    }
    logger.error('peer.former', { id: report.from, self: identity.node });
  }

  /** @throws {IdentityError} if it is this node, and not the peer, that runs the wrong machine. */
  onMachineMismatch(report: ClusterInfo, mismatch: MachineMismatch): void {
    const { identity, addressBook } = this.#context;
    if (mismatch.kind === 'peerOutdated') return;
    // A non-member may be a stray node, unless this node is waiting for an unknown leader.
    const isTrusted = addressBook.hasNoMembers || addressBook.member(report.from) !== null;
    const isNewcomer = addressBook.status.last === 0 && report.hasLeader;
    const agrees = (other: ClusterInfo): boolean =>
      other.details.machine === report.details.machine;
    const isWrong =
      mismatch.kind === 'selfOutdated'
        ? this.#speaksForCluster(report, isTrusted)
        : (isTrusted && isNewcomer) || this.#isOutnumbered(report, agrees);
    if (isWrong) throw new IdentityError(describeMachineMismatch(identity.node, mismatch));
  }

  /**
   * True if the sender's machine version can be taken for the cluster's. Until this node has a
   * cluster ID, the handshake does not reject a peer that has the data of an earlier cluster.
   */
  #speaksForCluster(report: ClusterInfo, isTrusted: boolean): boolean {
    const { addressBook, clusterIds } = this.#context;
    if (addressBook.hasOwnLeader) return report.from === addressBook.status.leader;
    return report.hasLeader || (isTrusted && !clusterIds.expectsOtherIncarnation(report));
  }

  /** True if this node has long had no leader, and a quorum of members agrees with the sender. */
  #isOutnumbered({ from }: ClusterInfo, agrees: (other: ClusterInfo) => boolean): boolean {
    const { clusterIds, addressBook } = this.#context;
    if (addressBook.member(from) === null) return false;
    if (!this.#isLeaderlessFor(LEADERLESS_TIMEOUT_MS)) return false;
    return isQuorum(addressBook.status.configuration, (id) => {
      const other = clusterIds.findRecentReport(id);
      return other !== null && agrees(other);
    });
  }

  #createOtherClusterError(sender: ClusterInfo | PeerRejection): IdentityError {
    const { addressBook, clusterIds, identity } = this.#context;
    const self = { id: identity.node, origin: clusterIds.origin };
    const report = clusterIds.findReport(sender);
    // Once this node has a cluster ID, that is the evidence, and the peer's origin may be unknown.
    const message =
      report && clusterIds.clusterId === null
        ? describeOriginMismatch(self, { id: sender.from, origin: report.origin })
        : null;
    // An empty node has nothing to lose, so `autoJoin` may start it again to join the restored cluster.
    if (message && !isBackup(self.origin) && addressBook.status.last === 0)
      return new NotMemberError(message);
    return new IdentityError(message ?? describeClusterIdMismatch(self.id, sender.from));
  }

  /** @throws {IdentityError} if the rejection shows that this node cannot continue. */
  onRejection(rejection: PeerRejection): void {
    const { identity, maxSupported } = this.#context;
    // A rejection of another incarnation is meant for a different process with this node's ID.
    if (rejection.rejectedIncarnation !== identity.incarnation || this.#isRemoved) return;
    if (!this.#handleRejection(rejection)) return;
    if (rejection.reason === 'ClusterIdMismatch') throw this.#createOtherClusterError(rejection);
    const message = describeRejection(rejection, identity.node, maxSupported);
    if (rejection.reason === 'NotMember') throw new NotMemberError(message);
    if (rejection.reason === 'VersionUnsupported') throw new UnsupportedVersionError(message);
    throw new IdentityError(message);
  }

  /** This method and the four `#handle…` methods below return true if the rejection is fatal. */
  #handleRejection(rejection: PeerRejection): boolean {
    const { identity, addressBook, maxSupported } = this.#context;
    switch (rejection.reason) {
      case 'LogRegression':
        return addressBook.status.last < rejection.index;
      case 'DuplicateProcess':
        return rejection.processId !== 0 && rejection.processId === identity.processId;
      case 'VersionUnsupported':
        // The peer may have missed this node's version advertisement.
        return rejection.version > maxSupported;
      case 'ClusterNameMismatch':
        return this.#handleClusterNameMismatch(rejection);
      case 'ClusterIdMismatch':
        return this.#handleClusterIdMismatch(rejection);
      case 'NotMember':
        return this.#handleNotMember(rejection);
      case 'IncarnationMismatch':
        return this.#handleIncarnationMismatch(rejection);
    }
  }

  #handleClusterNameMismatch({ from: id, cluster }: PeerRejection): boolean {
    const { logger, addressBook } = this.#context;
    if (addressBook.status.last === 0) return true;
    // A node that has data must not exit just because another cluster uses a member's address.
    logger.error('peer.foreign', { id, cluster });
    return false;
  }

  #handleClusterIdMismatch(rejection: PeerRejection): boolean {
    const { clusterIds, logger } = this.#context;
    clusterIds.onRejectedBy(rejection);
    this.#rejectingNodes.add(rejection.from);
    if (this.#isQuorumUnreachable(rejection.from)) return true;
    logger.error('peer.history', { id: rejection.from });
    return false;
  }

  #handleNotMember(rejection: PeerRejection): boolean {
    const { clusterIds, identity, addressBook } = this.#context;
    // A node of another cluster also sends this rejection, until it receives this node's cluster
    // ID.
    if (clusterIds.checkMismatch(rejection)) return false;
    if (this.#joiningFromIndex !== null || addressBook.hasNoMembers) return false;
    const { configurationIndex, isRemoved, last } = addressBook.status;
    // A snapshot can show the removal without the index at which it happened.
    const isRemovedLocally = isRemoved && addressBook.member(identity.node) === null;
    if (!isRemovedLocally && configurationIndex > rejection.index) return false;
    // A node with an empty log was never a member, so it was started with the wrong options.
    if (last === 0) return true;
    if (this.#mayPrecedeAddition(rejection)) return false;
    this.#isRemoved = true;
    this.#context.persistIdentity({ removed: rejection.index });
    return false;
  }

  /** A new leader may discard the entry that adds a node, which then asks again (join.ts). */
  #mayPrecedeAddition({ index }: PeerRejection): boolean {
    const { joinProgress, addressBook, identity } = this.#context;
    if (!joinProgress || index >= joinProgress.addedAt) return false;
    return !isAdditionCommitted(addressBook.status, identity.node, identity.incarnation);
  }

  #handleIncarnationMismatch({ from, incarnation, index }: PeerRejection): boolean {
    const { identity, addressBook } = this.#context;
    const status = addressBook.status;
    const self = addressBook.member(identity.node);
    const isMember = self !== null && matchesIncarnation(self, identity.incarnation);
    if (isMember && status.configurationIndex > index) return false;
    const isCommittedMember = committedConfiguration(status).configuration.members.some(
      (member) => member.id === identity.node && member.incarnation === identity.incarnation,
    );
    if (!isCommittedMember || status.leader === from) return true;
    // This node's cluster has accepted its incarnation, so the sender may be the stale one.
    if (addressBook.member(from)?.incarnation === incarnation) {
      return this.#isLeaderlessFor(LEADERLESS_TIMEOUT_MS);
    }
    this.#rejectingNodes.add(from);
    return this.#isQuorumUnreachable(from);
  }

  /** True if this node's cluster cannot form a quorum, because another cluster has replaced it. */
  #isQuorumUnreachable(rejectedBy: NodeId): boolean {
    const { clusterIds, identity, addressBook } = this.#context;
    const { configuration } = addressBook.status;
    if (!this.#isLeaderlessFor(LEADERLESS_TIMEOUT_MS)) return false;
    if (clusterIds.clusterId === null) return true;
    if (!isQuorum(configuration, (id) => !this.#rejectingNodes.has(id))) return true;

    // The other members could still form a quorum, but after membership changes most of them may
    // be gone permanently. Give them time to start.
    if (!this.#isLeaderlessFor(STARTUP_TIMEOUT_MS)) return false;
    const isRunning = (id: NodeId): boolean =>
      id === identity.node || addressBook.confirmed.has(id);
    if (isQuorum(configuration, isRunning)) return false;

    // One rejecting member may be a stray node at that member's address. Require more evidence:
    // several such members, or a rejection from a node that this one does not know.
    const takenOver = configuration.members.filter(
      ({ id }) => this.#rejectingNodes.has(id) || clusterIds.isReplaced(id),
    );
    return takenOver.length > 1 || addressBook.member(rejectedBy) === null;
  }

  #isLeaderlessFor(ms: Millis): boolean {
    const since = this.#leaderlessSince;
    return since !== null && this.#context.clock.now() - since >= ms;
  }
}
