import type { Hello, PeerRejectionReason, VersionInfo } from '../../protocol/peer/handshake.ts';
import { isFeatureEnabled, PREVIOUS_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Message } from '../../raft/message.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { ConfigurationAt, Member, Millis, NodeId } from '../../raft/types.ts';
import type { Endpoints, RaftContext } from '../context.ts';

/** A removed member stays connected for this long, so that it can learn of its removal. */
const REMOVED_MEMBER_TTL_MS = 10_000;
/** A non-member is forgotten if it has not sent a hello for this long. */
const NON_MEMBER_TTL_MS = 10_000;
/** The maximum number of non-members. A new one evicts the one that has been silent the longest. */
const NON_MEMBERS_MAX = 16;
/** Auxiliary links are numbered from here, above every valid node ID. */
const AUXILIARY_LINK_BASE = 2 ** 31;

type AddressBookContext = Pick<
  RaftContext,
  'network' | 'identity' | 'configuredNodes' | 'clock' | 'logger'
>;

/** A node that has sent a hello but is not a member, as far as this node knows. */
export type NonMemberPeer = {
  readonly hello: Hello;
  /**
   * The ID of the link to the node. It is the node ID, unless a member has that ID or the node
   * belongs to another cluster; the link is then an auxiliary one.
   */
  readonly link: number;
  lastContactAt: Millis;
  /** The rejection to send to the node, or null if it may still become a member. */
  rejection: PeerRejectionReason | null;
};

/**
 * Returns true for a link that carries no Raft messages. Such a link leads to a rejected node, or
 * to an address to which a member may have moved.
 */
export function isAuxiliaryLink(link: number): boolean {
  return link >= AUXILIARY_LINK_BASE;
}

/**
 * Tracks which peers this node dials, and from which it accepts messages. Like the Raft core, it
 * uses the latest configuration in the log, whether or not that is committed.
 *
 * A node must respond to nodes outside its configuration, because their configuration may be newer
 * (thesis §4.1). A non-member that has sent a hello (see handshake.ts) is therefore dialed and
 * trusted like a member. The exception is a node with a member's ID but a different incarnation,
 * since it has lost the votes and entries that the member acknowledged.
 */
export class AddressBook {
  readonly #context: AddressBookContext;
  /** The Raft status on which the address book is based. */
  status: RaftStatus;
  /** The nodes for which `bootstrap: all` is waiting. */
  awaitedNodes: readonly NodeId[];
  readonly #members = new Map<NodeId, Member>();
  readonly #removed = new Map<NodeId, { readonly member: Member; readonly until: Millis }>();
  /** Members whose actual endpoints differ from those in the Raft configuration. */
  readonly #moved = new Map<NodeId, Endpoints>();
  /** Alternative endpoints from the configuration file, for members that have not sent a hello. */
  readonly #configFileHints = new Map<
    NodeId,
    { readonly link: number; readonly endpoints: Endpoints }
  >();
  readonly #nonMembers = new Map<string, NonMemberPeer>();
  /** The incarnations of nodes that belong to a different cluster, by node ID. */
  readonly #otherClusterNodes = new Map<NodeId, number>();
  /**
   * The incarnations of nodes restored from the same backup as this one, by node ID. Until a
   * restored cluster has a cluster ID, only these nodes are trusted: logs restored from different
   * backups can look alike, so an unchecked node could win a vote. Null at all other times.
   */
  #sameBackupNodes: Map<NodeId, number> | null;
  /** The nodes whose state machine does not match this node's, by node ID. */
  readonly #otherMachineNodes = new Map<NodeId, { incarnation: number; problem: string }>();
  /**
   * The latest advertisements of the nodes that do not support the previous version, by node ID.
   * An entry outlasts a link, because heartbeats still arrive without one.
   */
  readonly #outdatedNodes = new Map<NodeId, VersionInfo>();
  /** The hellos that are waiting for their sender's cluster ID report, by node ID. */
  readonly #deferredHellos = new Map<NodeId, Hello>();
  /** The members whose hello was accepted since their link last went down. */
  readonly #accepted = new Set<NodeId>();
  /** The members that have sent a hello from their known address since their link came up. */
  readonly confirmed = new Set<NodeId>();
  #auxiliaryLinkCount = 0;
  /** The last list passed to `setPeers`, as JSON, so that an unchanged list is skipped. */
  #dialedPeers = '';

  constructor(
    context: AddressBookContext,
    initialStatus: RaftStatus,
    awaitedNodes: readonly NodeId[] = [],
  ) {
    this.#context = context;
    this.status = initialStatus;
    this.awaitedNodes = awaitedNodes;
    const { origin = null, clusterId = null } = context.identity;
    const isRestored =
      origin !== null &&
      clusterId === null &&
      isFeatureEnabled(initialStatus.configuration, 'clusterId');
    this.#sameBackupNodes = isRestored ? new Map() : null;
    this.#updateMembers(initialStatus);
    this.#loadHints();
    this.dial();
  }

  /** True while this node knows no members, because it is waiting to be added to a cluster. */
  get hasNoMembers(): boolean {
    return this.#members.size === 0;
  }

  /** True while this node is restored, has no cluster ID, and trusts only checked nodes. */
  get isCheckingOrigins(): boolean {
    return this.#sameBackupNodes !== null;
  }

  /**
   * True if this node follows or is the leader of its own cluster. A new node can hear the heartbeat
   * of a cluster that it does not belong to before it receives that cluster's handshake.
   */
  get hasOwnLeader(): boolean {
    const { leader, last } = this.status;
    if (leader === null || last === 0) return false;
    const incarnation = this.#otherClusterNodes.get(leader);
    const member = this.#members.get(leader);
    return incarnation === undefined || (!!member && !matchesIncarnation(member, incarnation));
  }

  get nonMembers(): readonly NonMemberPeer[] {
    return [...this.#nonMembers.values()];
  }

  member(id: NodeId): Member | null {
    return this.#members.get(id) ?? null;
  }

  onStatus(status: RaftStatus, awaitedNodes: readonly NodeId[] = []): void {
    this.awaitedNodes = awaitedNodes;
    const previous = this.status;
    this.status = status;
    if (status.configuration === previous.configuration) return;
    this.#updateMembers(status);
    this.dial();
  }

  #allocateAuxiliaryLink(): number {
    this.#auxiliaryLinkCount += 1;
    return AUXILIARY_LINK_BASE + this.#auxiliaryLinkCount;
  }

  /**
   * Returns the node ID to address a handshake to, or null if the link leads to a rejected node.
   */
  findRecipient(link: number): NodeId | null {
    if (!isAuxiliaryLink(link)) return link;
    for (const [id, hint] of this.#configFileHints) if (hint.link === link) return id;
    return null;
  }

  #updateMembers(status: RaftStatus): void {
    const members = this.#effectiveMembers(status);
    const until = this.#context.clock.now() + REMOVED_MEMBER_TTL_MS;
    const previous = [...this.#members.values()];
    this.#members.clear();
    for (const member of members) this.#members.set(member.id, member);
    for (const member of previous) {
      if (!this.#members.has(member.id)) this.#removed.set(member.id, { member, until });
    }
    for (const { id } of members) this.#removed.delete(id);
    // A rejected node may be a member now. Its next hello is checked against the new configuration.
    for (const [key, { rejection }] of this.#nonMembers) {
      if (rejection !== null) this.#nonMembers.delete(key);
    }
    for (const [id, endpoints] of this.#moved) {
      const member = this.#members.get(id);
      if (!member || isSameEndpoints(member, endpoints)) this.#moved.delete(id);
    }
  }

  /**
   * Returns the members. The other nodes' incarnations are omitted until a configuration lists this
   * node with a matching incarnation.
   *
   * A newly added node replays configurations from long before it joined. A node named there may
   * since have lost its disk and been added again, so checking incarnations could reject the very
   * leader that is bringing this node up to date.
   */
  #effectiveMembers({ configuration, configurations }: RaftStatus): readonly Member[] {
    const { node, incarnation } = this.#context.identity;
    if (configurations.some((at) => listsNode(at, node, incarnation))) return configuration.members;
    return configuration.members.map((member) => {
      return member.id === node ? member : { ...member, incarnation: null };
    });
  }

  /**
   * Records the addresses in the configuration file that differ from the log's. Either may be
   * outdated, so both are dialed.
   */
  #loadHints(): void {
    for (const endpoints of this.#context.configuredNodes) {
      const member = this.#members.get(endpoints.id);
      if (!member || isSameEndpoints(member, endpoints)) continue;
      if (member.id === this.#context.identity.node) continue;
      this.#configFileHints.set(member.id, { link: this.#allocateAuxiliaryLink(), endpoints });
    }
  }

  /** Records whether a node belongs to a different cluster. Such a node's messages are dropped. */
  recordClusterCheck(from: NodeId, incarnation: number, isMismatch: boolean): void {
    const [addTo, removeFrom] = isMismatch
      ? [this.#otherClusterNodes, this.#sameBackupNodes]
      : [this.#sameBackupNodes, this.#otherClusterNodes];
    addTo?.set(from, incarnation);
    // Keep an entry in `removeFrom` that is for a different incarnation of this node ID.
    if (removeFrom?.get(from) === incarnation) removeFrom.delete(from);
  }

  /** Records why a node's state machine does not match, or null if it does. */
  recordMachineCheck(from: NodeId, incarnation: number, problem: string | null): void {
    if (problem !== null) this.#otherMachineNodes.set(from, { incarnation, problem });
    else if (this.#otherMachineNodes.get(from)?.incarnation === incarnation) {
      this.#otherMachineNodes.delete(from);
    }
  }

  /** Records the version that a node supports. Below the previous one, its messages are dropped. */
  recordVersion(advertisement: VersionInfo): void {
    const { from, version } = advertisement;
    if (version < PREVIOUS_VERSION) this.#outdatedNodes.set(from, advertisement);
    else this.#outdatedNodes.delete(from);
  }

  /** Keeps a hello until `takeDeferredHello` is called for its sender. */
  deferHello(hello: Hello): void {
    this.#deferredHellos.set(hello.from, hello);
  }

  takeDeferredHello(from: NodeId): Hello | null {
    const hello = this.#deferredHellos.get(from) ?? null;
    this.#deferredHellos.delete(from);
    return hello;
  }

  onDisconnected(id: NodeId): void {
    this.#accepted.delete(id);
    this.confirmed.delete(id);
  }

  /**
   * Returns false if a Raft message that has passed `checkSender` is too early: its sender may be
   * from another cluster and has not completed the handshake. That is not an error, and Raft
   * sends the message again.
   */
  admit(from: NodeId, message: Message): boolean {
    if (this.#deferredHellos.has(from) && !this.#members.has(from)) return false;
    // Heartbeats are published, so they can overtake the handshake. One from another cluster would
    // make this node wait for a commit index that its own cluster never reaches.
    return message.kind !== 'Heartbeat' || !this.#isUnverifiedMember(from);
  }

  /** True if the cluster has recorded this node, but nothing yet identifies the member `id`. */
  #isUnverifiedMember(id: NodeId): boolean {
    if (this.#members.get(id)?.incarnation !== null || this.#accepted.has(id)) return false;
    const { node, incarnation } = this.#context.identity;
    return this.#members.get(node)?.incarnation === incarnation;
  }

  /** Stops checking backup origins, because the cluster ID now identifies the cluster. */
  onClusterIdCommitted(): void {
    this.#sameBackupNodes = null;
  }

  /** Returns the reason to drop a node's messages, or null if they are accepted. */
  checkSender(from: NodeId, incarnation: number): string | null {
    if (this.#otherClusterNodes.size > 0 && this.#otherClusterNodes.get(from) === incarnation) {
      return (
        `cluster ID mismatch: node ${from} belongs to a cluster that was created, restored or ` +
        'recovered separately from this one'
      );
    }
    const outdated = this.#outdatedNodes.get(from);
    if (outdated?.incarnation === incarnation)
      return `node ${from} supports only cluster version ${outdated.version}`;
    const otherMachine = this.#otherMachineNodes.get(from);
    if (otherMachine?.incarnation === incarnation) return otherMachine.problem;
    if (this.#sameBackupNodes !== null && this.#sameBackupNodes.get(from) !== incarnation) {
      return `node ${from} has not yet reported which backup it was restored from`;
    }
    const member = this.#members.get(from) ?? this.#removed.get(from)?.member;
    if (member) {
      if (matchesIncarnation(member, incarnation)) return null;
      return (
        `incarnation mismatch: node ${from} has incarnation ${incarnation}, but the member with ` +
        `that ID has ${member.incarnation}; its disk was wiped, or two processes use the same ID`
      );
    }
    const hasSentHello = this.nonMembers.some(({ link, hello }) => {
      return link === from && hello.incarnation === incarnation;
    });
    return hasSentHello ? null : `node ${from} is not a member`;
  }

  /** Returns true if a member's hello names the endpoints at which it is currently dialed. */
  isKnownAddress(hello: Hello): boolean {
    const endpoints = this.#moved.get(hello.from) ?? this.#members.get(hello.from);
    return endpoints !== undefined && isSameEndpoints(endpoints, hello);
  }

  /**
   * Returns false if a member's hello names a new address while the member is still connected at
   * its known one. The sender is then a copy, not a member that has moved. It must not receive
   * Raft messages, or it would acknowledge entries that the real member lacks.
   */
  checkAddress(hello: Hello, isLinkUp: boolean): boolean {
    if (!this.isKnownAddress(hello)) return !this.confirmed.has(hello.from);
    if (isLinkUp) this.confirmed.add(hello.from);
    return true;
  }

  /** Records a member's hello, and dials the member at the endpoints that it advertises. */
  recordMemberHello(hello: Hello): void {
    const { from } = hello;
    const member = this.#members.get(from);
    this.#accepted.add(from);
    this.#configFileHints.delete(from);
    if (member && isSameEndpoints(member, hello)) this.#moved.delete(from);
    else if (member) this.#moved.set(from, hello);
    this.dial();
  }

  /** Records a non-member's hello, dials the sender, and returns its record. */
  recordNonMemberHello(hello: Hello, rejection: PeerRejectionReason | null): NonMemberPeer {
    const { cluster, from, incarnation, peer, events } = hello;
    const now = this.#context.clock.now();
    const key = JSON.stringify([cluster, from, incarnation, peer, events]);
    const known = this.#nonMembers.get(key);
    if (known) {
      known.lastContactAt = now;
      known.rejection = rejection;
      return known;
    }
    if (this.#nonMembers.size >= NON_MEMBERS_MAX) {
      const [oldest] = [...this.#nonMembers].reduce((a, b) =>
        b[1].lastContactAt < a[1].lastContactAt ? b : a,
      );
      this.#nonMembers.delete(oldest);
    }
    const isOtherCluster = rejection === 'ClusterNameMismatch' || rejection === 'ClusterIdMismatch';
    const needsAuxiliaryLink = this.#members.has(from) || isOtherCluster;
    const link = needsAuxiliaryLink ? this.#allocateAuxiliaryLink() : from;
    const nonMember: NonMemberPeer = { hello, link, lastContactAt: now, rejection };
    this.#nonMembers.set(key, nonMember);
    this.dial();
    return nonMember;
  }

  removeExpired(): void {
    const now = this.#context.clock.now();
    for (const [id, { until }] of this.#removed) if (until <= now) this.#removed.delete(id);
    for (const [key, nonMember] of this.#nonMembers) {
      if (nonMember.lastContactAt + NON_MEMBER_TTL_MS <= now) this.#nonMembers.delete(key);
    }
    this.dial();
  }

  /** Connects to all known peers, and disconnects from any others. */
  dial(): void {
    const endpoints = new Map<number, Endpoints>();
    for (const { link, hello } of this.#nonMembers.values()) endpoints.set(link, hello);
    for (const hint of this.#configFileHints.values()) endpoints.set(hint.link, hint.endpoints);
    for (const [id, { member }] of this.#removed) endpoints.set(id, member);
    for (const [id, member] of this.#members) endpoints.set(id, this.#moved.get(id) ?? member);
    endpoints.delete(this.#context.identity.node);
    const peers = [...endpoints].map(([id, { peer, events }]) => ({ id, peer, events }));
    const serialized = JSON.stringify(peers);
    if (serialized === this.#dialedPeers) return;
    this.#dialedPeers = serialized;
    const problems = this.#context.network.setPeers(peers);
    for (const problem of problems) this.#context.logger.error('peer.unusable', { problem });
  }
}

/** Returns true if a node with this incarnation can be the member. */
export function matchesIncarnation({ incarnation: pinned }: Member, incarnation: number): boolean {
  return pinned === null || pinned === incarnation;
}

export function isSameEndpoints(a: Endpoints, b: Endpoints): boolean {
  return a.peer === b.peer && a.client === b.client && a.events === b.events;
}

/**
 * Returns true if the node's own log proves that the entry that added it was committed. A leader
 * appends a configuration only after the previous one is committed, so a later one is proof too.
 */
export function isAdditionCommitted(
  { configurations, commit }: Pick<RaftStatus, 'configurations' | 'commit'>,
  id: NodeId,
  incarnation: number,
): boolean {
  const isCommitted = (at: ConfigurationAt): boolean =>
    at.index <= commit || at !== configurations.at(-1);
  // Older configurations may be from before a removal, after which the node has asked again.
  return configurations.slice(-2).some((at) => isCommitted(at) && listsNode(at, id, incarnation));
}

function listsNode({ configuration }: ConfigurationAt, id: NodeId, incarnation: number): boolean {
  return configuration.members.some((it) => it.id === id && matchesIncarnation(it, incarnation));
}
