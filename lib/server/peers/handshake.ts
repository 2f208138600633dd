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
import { isFeatureEnabled, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { isQuorum, votersOf } from '../../raft/membership/quorum.ts';
import type { LogRegression, Output } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import type { LinkEvent } from '../../transport/network.ts';
import { type LogFields, type Logger, rateLimited } from '../../util/logger.ts';
import { VersionNegotiation } from '../compat/version-negotiation.ts';
import type { RaftContext } from '../context.ts';
import { type AddressBook, matchesIncarnation, type NonMemberPeer } from './address-book.ts';
import { ClusterIdCheck } from './cluster-id-check.ts';
import { DuplicateCheck } from './duplicate-check.ts';
import { ExitPolicy } from './exit-policy.ts';
import { FindingsTracker } from './findings-tracker.ts';
import { MachineCheck } from './machine-check.ts';
import { MemberInfoUpdater } from './member-info-updater.ts';

/** The values of `reason` in the log event `node.refused`, which are public. */
const LOGGED_REASONS = {
  IncarnationMismatch: 'wiped',
  ClusterNameMismatch: 'foreign',
  VersionUnsupported: 'outdated',
  DuplicateProcess: 'twin',
  ClusterIdMismatch: 'history',
  SameNodeId: 'namesake',
  MachineMismatch: 'machine',
} as const;

/**
 * The peer handshake. A node sends three messages over each link, in this order:
 *
 * 1. a version advertisement (`VersionInfo`), for `VersionNegotiation` and `DuplicateCheck`;
 * 2. a cluster ID report (`ClusterInfo`), for `ClusterIdCheck` and `MachineCheck`, if the peer
 *    understands it;
 * 3. a `Hello` with its addresses.
 *
 * The receiver accepts or rejects the sender when the hello arrives. It replies only to reject
 * (`PeerRejection`), and the rejected node's `ExitPolicy` then decides whether to exit.
 */
export class Handshake {
  readonly #context: RaftContext;
  readonly #addressBook: AddressBook;
  readonly #logger: Logger;
  readonly #versions: VersionNegotiation;
  readonly #clusterIds: ClusterIdCheck;
  readonly #machines: MachineCheck;
  readonly #duplicates: DuplicateCheck;
  readonly #findings: FindingsTracker;
  readonly #exitPolicy: ExitPolicy;
  readonly #memberUpdater: MemberInfoUpdater;
  readonly #waitReporter: WaitReporter;
  readonly #openLinks = new Set<number>();

  /** @param submit passes an input to the Raft core. */
  constructor(context: RaftContext, addressBook: AddressBook, submit: (input: Input) => void) {
    const logger = rateLimited(context.logger, { by: ['id', 'reason'], now: context.clock.now });
    const versions = new VersionNegotiation(context);
    const clusterIds = new ClusterIdCheck(context, addressBook);
    const duplicates = new DuplicateCheck(context.clock, addressBook);
    this.#context = context;
    this.#addressBook = addressBook;
    this.#logger = logger;
    this.#versions = versions;
    this.#clusterIds = clusterIds;
    this.#machines = new MachineCheck(context, addressBook);
    this.#duplicates = duplicates;
    this.#findings = new FindingsTracker(context, addressBook);
    this.#exitPolicy = new ExitPolicy({
      ...context,
      logger,
      addressBook,
      versions,
      clusterIds,
      duplicates,
    });
    this.#memberUpdater = new MemberInfoUpdater(context, addressBook, submit);
    this.#waitReporter = new WaitReporter(context, addressBook);
    this.onMembershipChange(addressBook.status);
  }

  onMembershipChange(status: RaftStatus): void {
    this.#exitPolicy.exitIfVersionUnsupported(status);
    this.#versions.onConfigurationChanged(status);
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
      this.#versions.onDisconnected(link);
      this.#duplicates.onDisconnected(link);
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
    const wasSupported = this.#versions.peerSupports(from, 'clusterId');
    this.#versions.recordCapabilities(advertisement);
    // Report immediately, so that the peer has the cluster ID before an election starts.
    if (!wasSupported && this.#openLinks.has(from)) this.#sendClusterIdIfSupported(from, from);
    const member = this.#addressBook.member(from);
    if (member && !matchesIncarnation(member, incarnation)) return;
    this.#versions.recordAdvertisement(advertisement);
    this.#duplicates.recordProcessId(advertisement);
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
    const mismatch = this.#machines.findMismatch(report);
    this.#addressBook.recordMachineCheck(from, incarnation, mismatch?.problem ?? null);
    const member = this.#addressBook.member(from);
    // A process that merely has a member's ID speaks neither for that member nor for the cluster.
    if (member && !matchesIncarnation(member, incarnation)) return;
    const version = mismatch ? null : (details?.machineVersion ?? null);
    this.#findings.recordMachineVersion(from, version);
    if (version !== null)
      this.#context.stateMachine.deployment?.onPeerCommands(from, version, report.commands);
    if (mismatch) this.#exitPolicy.onMachineMismatch(report, mismatch);
  }

  #onHello(hello: Hello): void {
    if (!this.#checkClusterAndNodeId(hello)) return;
    const member = this.#addressBook.member(hello.from);
    // Accepting a member for the first time records (pins) its incarnation in the configuration, and
    // accepting a non-member lets it act as a leader, so the sender's report must be checked first.
    if ((member?.incarnation ?? null) === null && this.#expectsClusterIdReport(hello)) {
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
    const version = this.#versions.consumeAdvertisement(hello);
    if (version === null) return;
    if (this.#isTooOld(version)) {
      this.#logRejection(hello, 'VersionUnsupported', {
        version,
        switched: this.#versions.clusterVersion,
      });
    }
    if (!member) this.#onNonMemberHello(hello, version);
    else this.#onMemberHello(hello, member, version);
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
    const mismatch = report && this.#machines.findMismatch(report);
    if (!mismatch) return false;
    this.#logRejection(hello, 'MachineMismatch', { problem: mismatch.problem });
    this.#findings.recordConflict(hello.from, 'machine');
    if (!this.#addressBook.member(hello.from)) this.#trackNonMember(hello, null);
    return true;
  }

  #onNonMemberHello(hello: Hello, version: number): void {
    if (this.#isTooOld(version)) return this.#trackNonMember(hello, 'VersionUnsupported');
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

  #onMemberHello(hello: Hello, member: Member, version: number): void {
    if (this.#duplicates.findDuplicateProcess(hello.from) !== null) {
      this.#logRejection(hello, 'DuplicateProcess');
      return this.#trackNonMember(hello, 'DuplicateProcess');
    }
    if (!this.#duplicates.checkAddress(hello, this.#openLinks.has(hello.from))) return;
    this.#addressBook.recordMemberHello(hello);
    if (this.#isTooOld(version)) {
      return this.#sendRejection({ link: hello.from, hello, rejection: 'VersionUnsupported' });
    }
    // A sender that remembers another incarnation of this node has stale data, possibly from an
    // earlier cluster. Do not pin it as the member.
    if (member.incarnation === null && this.#clusterIds.expectsOtherIncarnation(hello)) return;
    this.#memberUpdater.onHello(hello, version);
  }

  #expectsClusterIdReport(hello: Hello): boolean {
    return (
      this.#versions.supportsClusterId &&
      this.#versions.peerSupports(hello.from, 'clusterId') &&
      !this.#clusterIds.hasReported(hello)
    );
  }

  #isTooOld(version: number): boolean {
    return version < this.#versions.clusterVersion;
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
    const { network, identity, endpoints } = this.#context;
    const advertisement = {
      version: this.#versions.maxSupported,
      processId: identity.processId ?? 0,
    };
    network.toPeer(link, encodePeerMessage('VersionInfo', advertisement, to, identity));
    this.#sendClusterIdIfSupported(link, to);
    network.toPeer(link, encodePeerMessage('Hello', endpoints, to, identity));
  }

  #sendClusterIdIfSupported(link: number, to: NodeId): void {
    if (!this.#versions.peerSupports(to, 'clusterId')) return;
    const { network, identity, stateMachine } = this.#context;
    const commands = stateMachine.deployment?.commands;
    const report = {
      ...this.#clusterIds.createReport(to),
      ...this.#versions.selectInfoFields(to, this.#machines.details, commands),
    };
    network.toPeer(link, encodePeerMessage('ClusterInfo', report, to, identity));
  }

  /** Does nothing while the link is down; `onLink` retries for non-members when it comes up. */
  #sendRejection({ link, rejection: reason, hello }: Omit<NonMemberPeer, 'lastContactAt'>): void {
    if (reason === null || !this.#openLinks.has(link)) return;
    const { network, identity } = this.#context;
    const details = {
      index: this.#addressBook.status.configurationIndex,
      version: this.#versions.clusterVersion,
      processId: this.#duplicates.findDuplicateProcess(hello.from) ?? 0,
    };
    network.toPeer(link, encodeRejection(hello, reason, details, identity));
  }

  /** Notifies a follower that has lost acknowledged entries, which only its leader can detect. */
  #sendLogRegression({ id, ackedIndex }: LogRegression): void {
    const member = this.#addressBook.member(id);
    // An older binary cannot decode this rejection reason.
    if (
      !member?.incarnation ||
      !isFeatureEnabled(member, 'logRegression') ||
      !this.#openLinks.has(id)
    )
      return;
    const { network, identity } = this.#context;
    const to = { from: id, cluster: identity.cluster, incarnation: member.incarnation };
    const details = { index: ackedIndex, version: OLDEST_VERSION, processId: 0 };
    network.toPeer(id, encodeRejection(to, 'LogRegression', details, identity));
  }
}

/** A wait that does not change is reported again after this many handshake intervals. */
const REPEAT_INTERVALS = 15;
/** Connected nodes get this many handshake intervals for an election, which may take several rounds. */
const ELECTION_INTERVALS = 5;

type Wait = readonly [event: string, fields: LogFields];
type Peers = Pick<AddressBook, 'status' | 'awaitedNodes' | 'hasNoMembers' | 'member'>;

/** Logs what a node without a leader is waiting for, once it has waited for a whole interval. */
export class WaitReporter {
  readonly #context: Pick<RaftContext, 'logger'>;
  readonly #peers: Peers;
  /** The number of interval ends since the node last had a leader. */
  #intervals = 0;
  #lastReport: { readonly key: string; readonly interval: number } | null = null;

  constructor(context: Pick<RaftContext, 'logger'>, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  onStatus({ leader }: Pick<RaftStatus, 'leader'>): void {
    if (leader === null) return;
    this.#intervals = 0;
    this.#lastReport = null;
  }

  /** @param connected the IDs of the nodes to which a link is up. */
  onInterval(connected: ReadonlySet<NodeId>): void {
    // A node that has not been added yet reports the progress of its join instead.
    if (this.#peers.status.leader !== null || this.#peers.hasNoMembers) return;
    this.#intervals += 1;
    const wait = this.#intervals > 1 ? this.#findWait(connected) : null;
    if (wait === null) return;
    const key = JSON.stringify(wait);
    const last = this.#lastReport;
    if (last?.key === key && this.#intervals < last.interval + REPEAT_INTERVALS) return;
    this.#lastReport = { key, interval: this.#intervals };
    this.#context.logger.warn(...wait);
  }

  #findWait(connected: ReadonlySet<NodeId>): Wait | null {
    const { awaitedNodes, status } = this.#peers;
    if (awaitedNodes.length > 0) return ['bootstrap.waiting', { nodes: awaitedNodes }];
    const voters = votersOf(status.configuration).toSorted((a, b) => a - b);
    const isReachable = (id: NodeId): boolean => id === status.id || connected.has(id);
    if (isQuorum(status.configuration, isReachable)) {
      const isOverdue = this.#intervals > ELECTION_INTERVALS;
      return isOverdue ? ['leader.waiting', { why: 'silent', voters }] : null;
    }
    const nodes = voters.filter((id) => !isReachable(id));
    const addresses = nodes.map((id) => this.#peers.member(id)?.peer);
    return ['leader.waiting', { why: 'gone', voters, nodes, addresses }];
  }
}
