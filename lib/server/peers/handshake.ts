import {
  encodePeerMessage,
  encodeRejection,
  type PeerMessage,
} from '../../protocol/peer/envelope.ts';
import type {
  ClusterInfo,
  Hello,
  PeerRejection,
  PeerRejectionReason,
  VersionInfo,
} from '../../protocol/peer/handshake.ts';
import type { Input } from '../../raft/input.ts';
import {
  NEWEST_VERSION,
  OLDEST_VERSION,
  PREVIOUS_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { LogRegression, Output } from '../../raft/output.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import type { LinkEvent } from '../../transport/network.ts';
import { type LogFields, type Logger, rateLimited } from '../../util/logger.ts';
import type { RaftContext } from '../context.ts';
import { type AddressBook, matchesIncarnation, type NonMemberPeer } from './address-book.ts';
import { ClusterIdCheck } from './cluster-id-check.ts';
import { DuplicateDetector } from './duplicate-check.ts';
import { ExitPolicy } from './exit-policy.ts';
import { FindingsTracker } from './findings-tracker.ts';
import { findMachineMismatch, readOwnDetails } from './machine-check.ts';
import { MemberInfoUpdater } from './member-info-updater.ts';
import { WaitReporter } from './wait-reporter.ts';

/** The values of `reason` in the log event `node.refused`, which are public. */
const LOGGED_REASONS = {
  IncarnationMismatch: 'wiped',
  ClusterNameMismatch: 'foreign',
  VersionUnsupported: 'outdated',
  ReleaseSkipped: 'unsupported',
  DuplicateProcess: 'twin',
  ClusterIdMismatch: 'history',
  SameNodeId: 'namesake',
  MachineMismatch: 'machine',
} as const;

/**
 * The peer handshake. A node sends three messages over each link, in this order:
 *
 * 1. a version advertisement (`VersionInfo`), whose process ID is for the `DuplicateDetector`;
 * 2. a cluster ID report (`ClusterInfo`), for `ClusterIdCheck` and `findMachineMismatch`;
 * 3. a `Hello` with its addresses.
 *
 * The receiver accepts or rejects the sender when the hello arrives. It replies only to reject
 * (`PeerRejection`), and the rejected node's `ExitPolicy` then decides whether to exit.
 */
export class Handshake {
  readonly #context: RaftContext;
  readonly #addressBook: AddressBook;
  readonly #logger: Logger;
  readonly #clusterIds: ClusterIdCheck;
  readonly #findings: FindingsTracker;
  readonly #exitPolicy: ExitPolicy;
  readonly #memberUpdater: MemberInfoUpdater;
  readonly #waitReporter: WaitReporter;
  readonly #openLinks = new Set<number>();
  readonly #duplicates = new Map<NodeId, DuplicateDetector>();
  /** A peer's advertisement ends with its link, because it may come back with a different binary. */
  readonly #advertisements = new Map<NodeId, VersionInfo>();
  /** The highest cluster version that this node supports. */
  readonly #maxSupported: number;
  /** The version of the latest committed configuration. */
  #clusterVersion = OLDEST_VERSION;

  /** @param submit passes an input to the Raft core. */
  constructor(context: RaftContext, addressBook: AddressBook, submit: (input: Input) => void) {
    const logger = rateLimited(context.logger, { by: ['id', 'reason'], now: context.clock.now });
    const maxSupported = context.identity.version ?? NEWEST_VERSION;
    const clusterIds = new ClusterIdCheck(context, addressBook);
    this.#context = context;
    this.#addressBook = addressBook;
    this.#logger = logger;
    this.#maxSupported = maxSupported;
    this.#clusterIds = clusterIds;
    this.#findings = new FindingsTracker(context, addressBook);
    this.#exitPolicy = new ExitPolicy({
      ...context,
      logger,
      addressBook,
      maxSupported,
      clusterIds,
    });
    this.#memberUpdater = new MemberInfoUpdater(context, addressBook, submit);
    this.#waitReporter = new WaitReporter(context, addressBook);
    this.onMembershipChange(addressBook.status);
  }

  onMembershipChange(status: RaftStatus): void {
    this.#exitPolicy.exitIfVersionUnsupported(status);
    const version = committedVersion(status);
    if (version !== this.#clusterVersion) {
      this.#clusterVersion = version;
      // This keeps an older binary from opening this node's data.
      this.#context.persistIdentity({ version });
    }
    this.#clusterIds.onConfigurationChanged(status);
    this.#findings.publish();
  }

  onStatusChange(status: RaftStatus): void {
    this.#exitPolicy.onStatus(status);
    this.#waitReporter.onStatus(status);
    this.#memberUpdater.updateIfNeeded();
  }

  onNotices(output: Output): void {
    for (const rejection of output.rejected) this.#memberUpdater.onRejected(rejection);
    for (const regression of output.logRegressions) this.#sendLogRegression(regression);
  }

  onLink({ peer: link, up }: LinkEvent): void {
    if (!up) {
      this.#openLinks.delete(link);
      this.#advertisements.delete(link);
      this.#addressBook.onDisconnected(link);
      this.#findings.recordMachineVersion(link, null);
      return;
    }
    this.#openLinks.add(link);
    this.#sendHandshake(link);
    for (const nonMember of this.#addressBook.nonMembers) {
      if (nonMember.link === link) this.#sendRejection(nonMember);
    }
  }

  /** Expires old address book entries and repeats the handshake on every open link. */
  onInterval(): void {
    this.#addressBook.removeExpired();
    for (const link of this.#openLinks) this.#sendHandshake(link);
    this.#findings.onInterval();
    this.#waitReporter.onInterval(this.#openLinks);
  }

  /** Records that a link works. On a slow link, the handshake queues behind entries. */
  onRaftMessage(from: NodeId): void {
    this.#findings.onMessage(from);
  }

  onMessage(message: PeerMessage): void {
    this.#findings.onMessage(message.from);
    if (message.kind === 'VersionInfo') this.#onAdvertisement(message);
    if (message.kind === 'ClusterInfo') this.#onClusterIdReport(message);
    if (message.kind === 'Hello') this.#onHello(message);
    if (message.kind === 'PeerRejection') this.#onRejection(message);
  }

  #onRejection(rejection: PeerRejection): void {
    const isForSelf = rejection.rejectedIncarnation === this.#context.identity.incarnation;
    if (isForSelf && rejection.reason === 'ClusterIdMismatch') this.#recordOtherCluster(rejection);
    this.#exitPolicy.onRejection(rejection);
  }

  #recordOtherCluster(sender: Hello | PeerRejection): void {
    // Without a report the sender is known only by its rejection, which implies a leader.
    const hasLeader = this.#clusterIds.findReport(sender)?.hasLeader ?? true;
    this.#findings.recordConflict(sender.from, hasLeader ? 'cluster' : 'data');
  }

  #onAdvertisement(advertisement: VersionInfo): void {
    const { from, incarnation } = advertisement;
    const member = this.#addressBook.member(from);
    if (member && !matchesIncarnation(member, incarnation)) return;
    this.#advertisements.set(from, advertisement);
    this.#addressBook.recordVersion(advertisement);
    const detector = this.#duplicates.getOrInsertComputed(from, () => new DuplicateDetector());
    detector.onVersionInfo(advertisement, this.#context.clock.now());
  }

  #findDuplicateProcess(id: NodeId): number | null {
    return this.#duplicates.get(id)?.findDuplicate(this.#context.clock.now()) ?? null;
  }

  #onClusterIdReport(report: ClusterInfo): void {
    const hello = this.#addressBook.takeDeferredHello(report.from);
    this.#clusterIds.onReport(report);
    if (this.#clusterIds.checkMismatch(report)) this.#exitPolicy.onOtherCluster(report);
    else this.#checkMachine(report);
    if (hello?.incarnation === report.incarnation) this.#onHello(hello);
  }

  #checkMachine(report: ClusterInfo): void {
    const { from, incarnation, details } = report;
    const mismatch = findMachineMismatch(this.#context, this.#addressBook.status, report);
    this.#addressBook.recordMachineCheck(from, incarnation, mismatch?.problem ?? null);
    const member = this.#addressBook.member(from);
    // A process that merely has a member's ID speaks neither for that member nor for the cluster.
    if (member && !matchesIncarnation(member, incarnation)) return;
    const version = mismatch ? null : details.machineVersion;
    this.#findings.recordMachineVersion(from, version);
    if (version !== null)
      this.#context.stateMachine.deployment?.onPeerCommands(from, version, report.commands);
    if (mismatch) this.#exitPolicy.onMachineMismatch(report, mismatch);
  }

  #onHello(hello: Hello): void {
    if (!this.#checkClusterAndNodeId(hello)) return;
    const member = this.#addressBook.member(hello.from);
    // The advertisement may have been lost with a link. The next hello then decides.
    const advertisement = this.#advertisements.get(hello.from);
    const version = advertisement?.incarnation === hello.incarnation ? advertisement.version : null;
    if (version !== null && version < Math.max(PREVIOUS_VERSION, this.#clusterVersion))
      return this.#rejectOutdated(hello, version, member !== null);
    // Accepting a member for the first time records (pins) its incarnation in the configuration, and
    // accepting a non-member lets it act as a leader, so the sender's report must be checked first.
    if ((member?.incarnation ?? null) === null && !this.#clusterIds.findReport(hello)) {
      this.#addressBook.deferHello(hello);
      // A non-member sends its report only after this node has dialed it.
      if (!member) this.#trackNonMember(hello, null);
      return;
    }
    if (!member) this.#addressBook.takeDeferredHello(hello.from);
    if (this.#rejectOtherMachine(hello)) return;
    if (member && !matchesIncarnation(member, hello.incarnation)) {
      return this.#onIncarnationMismatch(hello);
    }
    if (version === null) return;
    if (!member) this.#onNonMemberHello(hello);
    else this.#onMemberHello(hello, member, version);
  }

  /**
   * A rejection makes its receiver exit, so it is sent only if the cluster has moved on. Otherwise one
   * node that has skipped a release would stop all those that still run the cluster.
   */
  #rejectOutdated(hello: Hello, version: number, isMember: boolean): void {
    const switched = this.#clusterVersion;
    if (switched >= PREVIOUS_VERSION)
      this.#logRejection(hello, 'VersionUnsupported', { version, switched });
    else this.#logRejection(hello, 'ReleaseSkipped', { version, required: PREVIOUS_VERSION });
    const rejection = version < switched ? 'VersionUnsupported' : null;
    if (!isMember) return this.#trackNonMember(hello, rejection);
    if (this.#acceptAddress(hello)) this.#sendRejection({ link: hello.from, hello, rejection });
  }

  /**
   * Returns false, after rejecting the sender, if it is in another cluster or has this node's ID.
   */
  #checkClusterAndNodeId(hello: Hello): boolean {
    const { identity } = this.#context;
    if (hello.cluster !== identity.cluster) {
      this.#logRejection(hello, 'ClusterNameMismatch', { cluster: hello.cluster });
      this.#trackNonMember(hello, 'ClusterNameMismatch');
      return false;
    }
    if (hello.from === identity.node) {
      this.#logRejection(hello, 'SameNodeId');
      return false;
    }
    if (this.#clusterIds.checkMismatch(hello)) {
      // A node without a leader cannot know that the sender is the one that does not belong.
      const canNotify = this.#addressBook.hasOwnLeader;
      this.#logRejection(hello, 'ClusterIdMismatch');
      this.#recordOtherCluster(hello);
      this.#trackNonMember(hello, canNotify ? 'ClusterIdMismatch' : null);
      return false;
    }
    return true;
  }

  /**
   * Returns true if the sender's state machine does not match. No rejection is sent, because the
   * sender reaches the same result from this node's report.
   */
  #rejectOtherMachine(hello: Hello): boolean {
    const report = this.#clusterIds.findReport(hello);
    const mismatch = report && findMachineMismatch(this.#context, this.#addressBook.status, report);
    if (!mismatch) return false;
    this.#logRejection(hello, 'MachineMismatch', { problem: mismatch.problem });
    this.#findings.recordConflict(hello.from, 'machine');
    if (!this.#addressBook.member(hello.from)) this.#trackNonMember(hello, null);
    return true;
  }

  #onNonMemberHello(hello: Hello): void {
    // Only a leader whose latest configuration is committed can be sure who is not a member.
    const { role, commit, configurationIndex } = this.#addressBook.status;
    const isCertain = role === 'leader' && commit >= configurationIndex;
    this.#trackNonMember(hello, isCertain ? 'NotMember' : null);
  }

  #onIncarnationMismatch(hello: Hello): void {
    this.#exitPolicy.exitIfQuorumReplaced();
    // A follower's member list may be out of date, so it leaves the rejection to its leader.
    const { role, leader } = this.#addressBook.status;
    const canNotify = role === 'leader' || leader === null;
    this.#logRejection(hello, 'IncarnationMismatch');
    this.#trackNonMember(hello, canNotify ? 'IncarnationMismatch' : null);
  }

  /** Dials a member where its hello says. Returns false instead if the sender is a copy of the member. */
  #acceptAddress(hello: Hello): boolean {
    if (this.#findDuplicateProcess(hello.from) !== null) {
      this.#logRejection(hello, 'DuplicateProcess');
      this.#trackNonMember(hello, 'DuplicateProcess');
      return false;
    }
    if (!this.#addressBook.checkAddress(hello, this.#openLinks.has(hello.from))) return false;
    this.#addressBook.recordMemberHello(hello);
    return true;
  }

  #onMemberHello(hello: Hello, member: Member, version: number): void {
    if (!this.#acceptAddress(hello)) return;
    // A sender that remembers another incarnation of this node has stale data, possibly from an
    // earlier cluster. Do not pin it as the member.
    if (member.incarnation === null && this.#clusterIds.expectsOtherIncarnation(hello)) return;
    this.#memberUpdater.onHello(hello, version);
  }

  #logRejection(hello: Hello, cause: keyof typeof LOGGED_REASONS, details?: LogFields): void {
    const reason = LOGGED_REASONS[cause];
    this.#logger.warn('node.refused', { id: hello.from, reason, ...details, peer: hello.peer });
  }

  /**
   * Dials a sender that is not accepted as a member, and sends it `rejection` unless that is null.
   */
  #trackNonMember(hello: Hello, rejection: PeerRejectionReason | null): void {
    this.#sendRejection(this.#addressBook.recordNonMemberHello(hello, rejection));
  }

  #sendHandshake(link: number): void {
    const to = this.#addressBook.findRecipient(link);
    if (to === null) return;
    const { network, identity, endpoints, stateMachine } = this.#context;
    const advertisement = { version: this.#maxSupported, processId: identity.processId ?? 0 };
    const commands = stateMachine.deployment?.commands;
    const report = {
      ...this.#clusterIds.createReport(to),
      details: readOwnDetails(this.#context, this.#addressBook.status),
      ...(commands && { commands }),
    };
    network.toPeer(link, encodePeerMessage('VersionInfo', advertisement, to, identity));
    network.toPeer(link, encodePeerMessage('ClusterInfo', report, to, identity));
    network.toPeer(link, encodePeerMessage('Hello', endpoints, to, identity));
  }

  /** Does nothing while the link is down; `onLink` retries for non-members when it comes up. */
  #sendRejection({ link, rejection: reason, hello }: Omit<NonMemberPeer, 'lastContactAt'>): void {
    if (reason === null || !this.#openLinks.has(link)) return;
    const { network, identity } = this.#context;
    const details = {
      index: this.#addressBook.status.configurationIndex,
      version: this.#clusterVersion,
      processId: this.#findDuplicateProcess(hello.from) ?? 0,
    };
    network.toPeer(link, encodeRejection(hello, reason, details, identity));
  }

  /** Notifies a follower that has lost acknowledged entries, which only its leader can detect. */
  #sendLogRegression({ id, ackedIndex }: LogRegression): void {
    const member = this.#addressBook.member(id);
    if (!member?.incarnation || !this.#openLinks.has(id)) return;
    const { network, identity } = this.#context;
    const to = { from: id, cluster: identity.cluster, incarnation: member.incarnation };
    const details = { index: ackedIndex, version: OLDEST_VERSION, processId: 0 };
    network.toPeer(id, encodeRejection(to, 'LogRegression', details, identity));
  }
}
