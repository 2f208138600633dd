import type { Hello, PeerRejectionReason } from '../../protocol/peer/handshake.ts';
import { isFeatureEnabled } from '../../raft/membership/cluster-version.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, Millis, NodeId } from '../../raft/types.ts';
import type { LoopWorld, Places } from '../context.ts';

/** A node that left the configuration is still reached for so long: it is to hear that it is out. */
const FAREWELL_MS = 10_000;
/** A guest that has not introduced itself for so long is forgotten. */
const GUEST_MS = 10_000;
/** Most guests at a time; a newer one takes the place of the one that was silent for longest. */
const GUESTS_MAX = 16;
/** Second links to where a node of an id may be are numbered from here: no id is so large. */
const ASIDE_FROM = 2 ** 31;

type PeersWorld = Pick<LoopWorld, 'network' | 'identity' | 'configured' | 'clock' | 'logger'>;

/** A node that has introduced itself, and that is no member as far as this one knows. */
export type Guest = {
  readonly introduction: Hello;
  /** The number of the link to it: its id, if nobody else here has that. */
  readonly link: number;
  heardAt: Millis;
  /** Why it is not taken, to be told; null if it may well become a member. */
  refusal: PeerRejectionReason | null;
};

/**
 * True for a link that no mail of the core goes over: to a node that is refused, or to where a
 * member may have moved.
 */
export function isAside(link: number): boolean {
  return link >= ASIDE_FROM;
}

/**
 * The address book: who the others are, whom this node dials, and whose mail it believes. It follows
 * the newest configuration of the log, committed or not, as the core does.
 *
 * Raft answers servers that are not in its configuration, because that may be older than theirs
 * (thesis §4.2.2). So a node that has introduced itself is dialled and believed like a member, but
 * for one that has the id of a member and another incarnation: it has lost what it promised.
 */
export class Peers {
  readonly #world: PeersWorld;
  /** By which it goes. */
  view: RaftStatus;
  readonly #members = new Map<NodeId, Member>();
  readonly #leaving = new Map<NodeId, { readonly member: Member; readonly until: Millis }>();
  /** Members that are not where the configuration says. */
  readonly #moved = new Map<NodeId, Places>();
  /** Where members may be that nothing was heard of, if the configuration file is right. */
  readonly #hints = new Map<NodeId, { readonly link: number; readonly places: Places }>();
  readonly #guests = new Map<string, Guest>();
  /** Processes of another history, by id. */
  readonly #strangers = new Map<NodeId, number>();
  /**
   * Those that began with the same backup, while that is all that tells one cluster from another: two logs
   * may look alike, and a vote is given in a moment. Null if it is not.
   */
  #kin: Map<NodeId, number> | null;
  #links = 0;
  #dialled = '';

  constructor(world: PeersWorld, boot: RaftStatus) {
    this.#world = world;
    this.view = boot;
    const { origin = null, clusterId = null } = world.identity;
    const isRestored =
      origin !== null && clusterId === null && isFeatureEnabled(boot.configuration, 'clusterId');
    this.#kin = isRestored ? new Map() : null;
    this.#adopt(boot);
    this.#takeHints();
    this.dial();
  }

  /** True while this node knows of no cluster: it waits to be added to one. */
  get isAlone(): boolean {
    return this.#members.size === 0;
  }

  get guests(): readonly Guest[] {
    return [...this.#guests.values()];
  }

  member(id: NodeId): Member | null {
    return this.#members.get(id) ?? null;
  }

  follow(view: RaftStatus): void {
    const past = this.view;
    this.view = view;
    if (view.configuration === past.configuration) return;
    this.#adopt(view);
    this.dial();
  }

  #aside(): number {
    this.#links += 1;
    return ASIDE_FROM + this.#links;
  }

  /** Whom to introduce oneself to over a link; null for one to a node that is refused. */
  addressee(link: number): NodeId | null {
    if (!isAside(link)) return link;
    for (const [id, hint] of this.#hints) if (hint.link === link) return id;
    return null;
  }

  #adopt(view: RaftStatus): void {
    const members = this.#membersIn(view);
    const until = this.#world.clock.now() + FAREWELL_MS;
    const former = [...this.#members.values()];
    this.#members.clear();
    for (const member of members) this.#members.set(member.id, member);
    for (const member of former) {
      if (!this.#members.has(member.id)) this.#leaving.set(member.id, { member, until });
    }
    for (const { id } of members) this.#leaving.delete(id);
    // What was refused may be a member now: it will introduce itself once more.
    for (const [name, { refusal }] of this.#guests) {
      if (refusal !== null) this.#guests.delete(name);
    }
    for (const [id, places] of this.#moved) {
      const member = this.#members.get(id);
      if (!member || isThere(member, places)) this.#moved.delete(id);
    }
  }

  /**
   * The log of a node that has just been added begins long before it was. Who is named there may have
   * lost its disk since, and have been added anew, as this one may; so until an entry names this very
   * node it goes by the ids alone, or it might refuse the leader that brings it up.
   */
  #membersIn({ configuration, configurations }: RaftStatus): readonly Member[] {
    const { node, incarnation } = this.#world.identity;
    const isNamed = configurations.some(({ configuration: { members } }) => {
      return members.some((one) => one.id === node && isSame(one, incarnation));
    });
    if (isNamed) return configuration.members;
    return configuration.members.map((one) => {
      return one.id === node ? one : { ...one, incarnation: null };
    });
  }

  /** A configuration file is of its day, and so is a log: where they differ both are tried. */
  #takeHints(): void {
    for (const places of this.#world.configured) {
      const member = this.#members.get(places.id);
      if (!member || member.id === this.#world.identity.node || isThere(member, places)) continue;
      this.#hints.set(member.id, { link: this.#aside(), places });
    }
  }

  /** Notes whether a process is of the history of this node: nothing is taken from one that is not. */
  estrange(from: NodeId, incarnation: number, isOther: boolean): void {
    const [these, those] = isOther ? [this.#strangers, this.#kin] : [this.#kin, this.#strangers];
    these?.set(from, incarnation);
    // another process of that id may be one of those
    if (those?.get(from) === incarnation) those.delete(from);
  }

  /** The cluster has its history for good. */
  nameHistory(): void {
    this.#kin = null;
  }

  /** Why the mail of a server is not taken; null if it is. */
  objection(from: NodeId, incarnation: number): string | null {
    if (this.#strangers.size > 0 && this.#strangers.get(from) === incarnation) {
      return `server ${from} is of another history of the cluster: it was founded, restored or recovered apart from this one`;
    }
    if (this.#kin !== null && this.#kin.get(from) !== incarnation) {
      return `server ${from} has not told yet from which backup its data come`;
    }
    const member = this.#members.get(from) ?? this.#leaving.get(from)?.member;
    if (member) {
      if (isSame(member, incarnation)) return null;
      return `server ${from} has other data than the member of that name (incarnation ${incarnation}, and it was ${member.incarnation}): its disk was wiped, or two processes have one id`;
    }
    const isGuest = this.guests.some(({ link, introduction }) => {
      return link === from && introduction.incarnation === incarnation;
    });
    return isGuest ? null : `server ${from} is not a member`;
  }

  /** True if a member has introduced itself from where it is dialled. */
  isDialledAt(introduction: Hello): boolean {
    const places = this.#moved.get(introduction.from) ?? this.#members.get(introduction.from);
    return places !== undefined && isThere(places, introduction);
  }

  /** A member has introduced itself: it is dialled where it says that it is. */
  meet(introduction: Hello): void {
    const { from } = introduction;
    const member = this.#members.get(from);
    this.#hints.delete(from);
    if (member && isThere(member, introduction)) this.#moved.delete(from);
    else if (member) this.#moved.set(from, introduction);
    this.dial();
  }

  /** Somebody has who is no member. @returns how it is known from now on. */
  welcome(introduction: Hello, refusal: PeerRejectionReason | null): Guest {
    const { cluster, from, incarnation, peer, events } = introduction;
    const now = this.#world.clock.now();
    const name = JSON.stringify([cluster, from, incarnation, peer, events]);
    const known = this.#guests.get(name);
    if (known) {
      known.heardAt = now;
      known.refusal = refusal;
      return known;
    }
    if (this.#guests.size >= GUESTS_MAX) this.#forgetOldest();
    const isElsewhere = refusal === 'foreign' || refusal === 'history';
    const isNamesake = this.#members.has(from) || isElsewhere;
    const link = isNamesake ? this.#aside() : from;
    const guest: Guest = { introduction, link, heardAt: now, refusal };
    this.#guests.set(name, guest);
    this.dial();
    return guest;
  }

  #forgetOldest(): void {
    const [oldest] = [...this.#guests].sort(([, a], [, b]) => a.heardAt - b.heardAt);
    if (oldest) this.#guests.delete(oldest[0]);
  }

  tidy(): void {
    const now = this.#world.clock.now();
    for (const [id, { until }] of this.#leaving) if (until <= now) this.#leaving.delete(id);
    for (const [name, guest] of this.#guests) {
      if (guest.heardAt + GUEST_MS <= now) this.#guests.delete(name);
    }
    this.dial();
  }

  /** Dials all of them, and nobody else. */
  dial(): void {
    const places = new Map<number, Places>();
    for (const { link, introduction } of this.#guests.values()) places.set(link, introduction);
    for (const hint of this.#hints.values()) places.set(hint.link, hint.places);
    for (const [id, { member }] of this.#leaving) places.set(id, member);
    for (const [id, member] of this.#members) places.set(id, this.#moved.get(id) ?? member);
    places.delete(this.#world.identity.node);
    const all = [...places].map(([id, { peer, events }]) => ({ id, peer, events }));
    const dialled = JSON.stringify(all);
    if (dialled === this.#dialled) return;
    this.#dialled = dialled;
    const problems = this.#world.network.setPeers(all);
    for (const problem of problems) this.#world.logger.error('peer.unusable', { problem });
  }
}

/** True if a process with that incarnation may be the member. */
export function isSame({ incarnation: pinned }: Member, incarnation: number): boolean {
  return pinned === null || pinned === incarnation;
}

/** True if both are the same. */
export function isThere(a: Places, b: Places): boolean {
  return a.peer === b.peer && a.client === b.client && a.events === b.events;
}
