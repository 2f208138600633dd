import type { Hello, PeerRejectionReason } from '../../protocol/peer/handshake.ts';
import { isFeatureEnabled } from '../../raft/membership/cluster-version.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, Millis, NodeId } from '../../raft/types.ts';
import type { Endpoints, RaftContext } from '../context.ts';

/** A node that left the configuration is still reached for so long: it is to hear that it is out. */
const REMOVED_MEMBER_TTL_MS = 10_000;
/** A guest that has not introduced itself for so long is forgotten. */
const NON_MEMBER_TTL_MS = 10_000;
/** Most guests at a time; a newer one takes the place of the one that was silent for longest. */
const NON_MEMBERS_MAX = 16;
/** Second links to where a node of an id may be are numbered from here: no id is so large. */
const AUXILIARY_LINK_BASE = 2 ** 31;

type AddressBookContext = Pick<
  RaftContext,
  'network' | 'identity' | 'configuredNodes' | 'clock' | 'logger'
>;

/** A node that has introduced itself, and that is no member as far as this one knows. */
export type NonMemberPeer = {
  readonly hello: Hello;
  /** The number of the link to it: its id, if nobody else here has that. */
  readonly link: number;
  lastContactAt: Millis;
  /** Why it is not taken, to be told; null if it may well become a member. */
  rejection: PeerRejectionReason | null;
};

/**
 * True for a link that no mail of the core goes over: to a node that is refused, or to where a
 * member may have moved.
 */
export function isAuxiliaryLink(link: number): boolean {
  return link >= AUXILIARY_LINK_BASE;
}

/**
 * The address book: who the others are, whom this node dials, and whose mail it believes. It follows
 * the newest configuration of the log, committed or not, as the core does.
 *
 * Raft answers servers that are not in its configuration, because that may be older than theirs
 * (thesis §4.2.2). So a node that has introduced itself is dialled and believed like a member, but
 * for one that has the id of a member and another incarnation: it has lost what it promised.
 */
export class AddressBook {
  readonly #context: AddressBookContext;
  /** By which it goes. */
  status: RaftStatus;
  readonly #members = new Map<NodeId, Member>();
  readonly #removed = new Map<NodeId, { readonly member: Member; readonly until: Millis }>();
  /** Members that are not where the configuration says. */
  readonly #moved = new Map<NodeId, Endpoints>();
  /** Where members may be that nothing was heard of, if the configuration file is right. */
  readonly #hints = new Map<NodeId, { readonly link: number; readonly endpoints: Endpoints }>();
  readonly #nonMembers = new Map<string, NonMemberPeer>();
  /** Processes of another history, by id. */
  readonly #otherCluster = new Map<NodeId, number>();
  /**
   * Those that began with the same backup, while that is all that tells one cluster from another: two logs
   * may look alike, and a vote is given in a moment. Null if it is not.
   */
  #sameOrigin: Map<NodeId, number> | null;
  #auxiliaryLinkCount = 0;
  #dialedPeers = '';

  constructor(context: AddressBookContext, initialStatus: RaftStatus) {
    this.#context = context;
    this.status = initialStatus;
    const { origin = null, clusterId = null } = context.identity;
    const isRestored =
      origin !== null &&
      clusterId === null &&
      isFeatureEnabled(initialStatus.configuration, 'clusterId');
    this.#sameOrigin = isRestored ? new Map() : null;
    this.#updateMembers(initialStatus);
    this.#loadHints();
    this.dial();
  }

  /** True while this node knows of no cluster: it waits to be added to one. */
  get hasNoMembers(): boolean {
    return this.#members.size === 0;
  }

  get nonMembers(): readonly NonMemberPeer[] {
    return [...this.#nonMembers.values()];
  }

  member(id: NodeId): Member | null {
    return this.#members.get(id) ?? null;
  }

  onStatus(status: RaftStatus): void {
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

  /** Whom to introduce oneself to over a link; null for one to a node that is refused. */
  findRecipient(link: number): NodeId | null {
    if (!isAuxiliaryLink(link)) return link;
    for (const [id, hint] of this.#hints) if (hint.link === link) return id;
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
    // What was refused may be a member now: it will introduce itself once more.
    for (const [name, { rejection }] of this.#nonMembers) {
      if (rejection !== null) this.#nonMembers.delete(name);
    }
    for (const [id, endpoints] of this.#moved) {
      const member = this.#members.get(id);
      if (!member || isSameEndpoints(member, endpoints)) this.#moved.delete(id);
    }
  }

  /**
   * The log of a node that has just been added begins long before it was. Who is named there may have
   * lost its disk since, and have been added anew, as this one may; so until an entry names this very
   * node it goes by the ids alone, or it might refuse the leader that brings it up.
   */
  #effectiveMembers({ configuration, configurations }: RaftStatus): readonly Member[] {
    const { node, incarnation } = this.#context.identity;
    const isRecorded = configurations.some(({ configuration: { members } }) => {
      return members.some(
        (member) => member.id === node && matchesIncarnation(member, incarnation),
      );
    });
    if (isRecorded) return configuration.members;
    return configuration.members.map((member) => {
      return member.id === node ? member : { ...member, incarnation: null };
    });
  }

  /** A configuration file is of its day, and so is a log: where they differ both are tried. */
  #loadHints(): void {
    for (const endpoints of this.#context.configuredNodes) {
      const member = this.#members.get(endpoints.id);
      if (
        !member ||
        member.id === this.#context.identity.node ||
        isSameEndpoints(member, endpoints)
      )
        continue;
      this.#hints.set(member.id, { link: this.#allocateAuxiliaryLink(), endpoints });
    }
  }

  /** Notes whether a process is of the history of this node: nothing is taken from one that is not. */
  recordClusterCheck(from: NodeId, incarnation: number, isMismatch: boolean): void {
    const [addTo, removeFrom] = isMismatch
      ? [this.#otherCluster, this.#sameOrigin]
      : [this.#sameOrigin, this.#otherCluster];
    addTo?.set(from, incarnation);
    // another process of that id may be one of those
    if (removeFrom?.get(from) === incarnation) removeFrom.delete(from);
  }

  /** The cluster has its history for good. */
  onClusterIdCommitted(): void {
    this.#sameOrigin = null;
  }

  /** Why the mail of a server is not taken; null if it is. */
  checkSender(from: NodeId, incarnation: number): string | null {
    if (this.#otherCluster.size > 0 && this.#otherCluster.get(from) === incarnation) {
      return `server ${from} is of another history of the cluster: it was founded, restored or recovered apart from this one`;
    }
    if (this.#sameOrigin !== null && this.#sameOrigin.get(from) !== incarnation) {
      return `server ${from} has not told yet from which backup its data come`;
    }
    const member = this.#members.get(from) ?? this.#removed.get(from)?.member;
    if (member) {
      if (matchesIncarnation(member, incarnation)) return null;
      return `server ${from} has other data than the member of that name (incarnation ${incarnation}, and it was ${member.incarnation}): its disk was wiped, or two processes have one id`;
    }
    const isNonMember = this.nonMembers.some(({ link, hello }) => {
      return link === from && hello.incarnation === incarnation;
    });
    return isNonMember ? null : `server ${from} is not a member`;
  }

  /** True if a member has introduced itself from where it is dialled. */
  isKnownAddress(hello: Hello): boolean {
    const endpoints = this.#moved.get(hello.from) ?? this.#members.get(hello.from);
    return endpoints !== undefined && isSameEndpoints(endpoints, hello);
  }

  /** A member has introduced itself: it is dialled where it says that it is. */
  recordMemberHello(hello: Hello): void {
    const { from } = hello;
    const member = this.#members.get(from);
    this.#hints.delete(from);
    if (member && isSameEndpoints(member, hello)) this.#moved.delete(from);
    else if (member) this.#moved.set(from, hello);
    this.dial();
  }

  /** Somebody has who is no member. @returns how it is known from now on. */
  recordNonMemberHello(hello: Hello, rejection: PeerRejectionReason | null): NonMemberPeer {
    const { cluster, from, incarnation, peer, events } = hello;
    const now = this.#context.clock.now();
    const name = JSON.stringify([cluster, from, incarnation, peer, events]);
    const known = this.#nonMembers.get(name);
    if (known) {
      known.lastContactAt = now;
      known.rejection = rejection;
      return known;
    }
    if (this.#nonMembers.size >= NON_MEMBERS_MAX) this.#evictOldest();
    const isOtherCluster = rejection === 'foreign' || rejection === 'history';
    const needsAuxiliaryLink = this.#members.has(from) || isOtherCluster;
    const link = needsAuxiliaryLink ? this.#allocateAuxiliaryLink() : from;
    const nonMember: NonMemberPeer = { hello, link, lastContactAt: now, rejection };
    this.#nonMembers.set(name, nonMember);
    this.dial();
    return nonMember;
  }

  #evictOldest(): void {
    const [oldest] = [...this.#nonMembers].sort(
      ([, a], [, b]) => a.lastContactAt - b.lastContactAt,
    );
    if (oldest) this.#nonMembers.delete(oldest[0]);
  }

  removeExpired(): void {
    const now = this.#context.clock.now();
    for (const [id, { until }] of this.#removed) if (until <= now) this.#removed.delete(id);
    for (const [name, nonMember] of this.#nonMembers) {
      if (nonMember.lastContactAt + NON_MEMBER_TTL_MS <= now) this.#nonMembers.delete(name);
    }
    this.dial();
  }

  /** Dials all of them, and nobody else. */
  dial(): void {
    const endpoints = new Map<number, Endpoints>();
    for (const { link, hello } of this.#nonMembers.values()) endpoints.set(link, hello);
    for (const hint of this.#hints.values()) endpoints.set(hint.link, hint.endpoints);
    for (const [id, { member }] of this.#removed) endpoints.set(id, member);
    for (const [id, member] of this.#members) endpoints.set(id, this.#moved.get(id) ?? member);
    endpoints.delete(this.#context.identity.node);
    const all = [...endpoints].map(([id, { peer, events }]) => ({ id, peer, events }));
    const serialized = JSON.stringify(all);
    if (serialized === this.#dialedPeers) return;
    this.#dialedPeers = serialized;
    const problems = this.#context.network.setPeers(all);
    for (const problem of problems) this.#context.logger.error('peer.unusable', { problem });
  }
}

/** True if a process with that incarnation may be the member. */
export function matchesIncarnation({ incarnation: pinned }: Member, incarnation: number): boolean {
  return pinned === null || pinned === incarnation;
}

/** True if both are the same. */
export function isSameEndpoints(a: Endpoints, b: Endpoints): boolean {
  return a.peer === b.peer && a.client === b.client && a.events === b.events;
}
