import type { Context, Dealer, Subscriber } from 'zeromq';
import { Hosts } from '../util/hosts.ts';
import { type Access, PeerApproach } from './authenticator.ts';
import { Dial, type DialOptions } from './dial.ts';
import { isIpv6, placeOf, problemOf } from './listen.ts';
import type { Link, Peer } from './network.ts';
import { BEATS_WAITING_MAX, Pushed } from './receive.ts';
import { beatFeed, type Connecting, type NetworkLimits, peerLink } from './sockets.ts';

/** One name at a time is looked up: the others of those threads are for the disk. */
const HOSTS = new Hosts(1);

/** What connects us to one peer. */
type Links = {
  readonly peer: Peer;
  readonly mail: Dial<Dealer>;
  readonly beats: Dial<Subscriber> | null;
};

/** All that connects us to our peers: mail to each of them, beats from each of them. */
export class PeerLinks {
  readonly beats = new Pushed<readonly Buffer[]>(BEATS_WAITING_MAX);
  readonly links = new Pushed<Link>();
  readonly #context: Context;
  readonly #limits: NetworkLimits;
  readonly #access: Access | null;
  readonly #hasBeats: boolean;
  readonly #linked = new Map<number, Links>();
  /** Sockets of former peers that ZeroMQ's own thread has not let go of yet. */
  #closing: Promise<void> = Promise.resolve();

  /** @param hasBeats false if those are others' business. */
  constructor(context: Context, limits: NetworkLimits, access: Access | null, hasBeats = true) {
    this.#context = context;
    this.#limits = limits;
    this.#access = access;
    this.#hasBeats = hasBeats;
  }

  /** See Network. */
  set(peers: readonly Peer[]): readonly string[] {
    const problems: string[] = [];
    const wanted = new Map<number, Peer>();
    for (const peer of peers) {
      const problem = problemOf(placeOf(peer, 'peer')) ?? problemOf(placeOf(peer, 'events'));
      if (problem === null) wanted.set(peer.id, peer);
      else problems.push(problem);
    }
    for (const [id, links] of this.#linked) {
      if (!isSame(wanted.get(id), links.peer)) this.#part(id, links);
    }
    for (const [id, peer] of wanted) {
      if (!this.#linked.has(id)) this.#linked.set(id, this.#link(peer));
    }
    return problems;
  }

  #part(id: number, { mail, beats }: Links): void {
    this.#linked.delete(id);
    if (mail.up) this.links.push({ peer: id, up: false });
    this.#closing = Promise.all([this.#closing, mail.close(), beats?.close()]).then(() => {});
  }

  /** See Network. */
  send(peer: number, frames: readonly Uint8Array[]): boolean {
    const mail = this.#linked.get(peer)?.mail;
    const socket = mail?.up ? mail.socket : null;
    if (!socket?.writable) return false;
    // Refused only if the connection broke since the line above. If that was between two frames, ZeroMQ
    // takes what is sent next for the rest of this message, and drops it.
    socket.send(frames as Uint8Array[]).catch(() => {
      if (socket === mail?.socket) mail.redial();
    });
    return true;
  }

  /** Other keys count: links that were made with one that does not any more are made anew. */
  review(): void {
    for (const { mail, beats } of this.#linked.values()) {
      mail.review();
      beats?.review();
    }
  }

  /** A socket failed in a way that has no explanation. */
  readonly fail = (reason: unknown): void => {
    this.links.end(reason);
  };

  async close(): Promise<void> {
    const dials = [...this.#linked.values()].flatMap(({ mail, beats }) => [mail, beats]);
    await Promise.all([...dials.map((dial) => dial?.close()), this.#closing]);
    this.links.end();
    this.beats.end();
  }

  #link(peer: Peer): Links {
    const mail = this.#dial(peer.peer, (to) => peerLink(to, this.#limits), {
      told: (up) => this.links.push({ peer: peer.id, up }),
    });
    if (!this.#hasBeats) return { peer, mail, beats: null };
    const beats = this.#dial(peer.events, beatFeed, {
      told: () => {},
      heard: (beat) => this.beats.push(beat),
    });
    return { peer, mail, beats };
  }

  #dial<S extends Dealer | Subscriber>(
    endpoint: string,
    make: (connecting: Connecting) => S,
    events: Pick<DialOptions<S>, 'told' | 'heard'>,
  ): Dial<S> {
    const [context, ipv6] = [this.#context, isIpv6(endpoint)];
    const approach = this.#access && new PeerApproach(this.#access, endpoint);
    return new Dial<S>({
      ...events,
      endpoint,
      approach,
      hosts: HOSTS,
      failed: this.fail,
      make: () => make({ context, ipv6, way: approach?.way ?? null }),
    });
  }
}

function isSame(a: Peer | undefined, b: Peer): boolean {
  return a?.peer === b.peer && a.events === b.events;
}
