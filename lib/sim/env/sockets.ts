import { HEARTBEAT } from '../../protocol/events.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Client, ClientMessage, Link, Network, Peer } from '../../transport/network.ts';
import { BEATS_WAITING_MAX, Pushed } from '../../transport/receive.ts';
import type { Simulation } from '../simulation.ts';

/** The sockets of one process: the ports of lib/net, with a simulated network behind them. */
export class Sockets implements Network {
  readonly fromPeers: Pushed<readonly Buffer[]> = new Pushed();
  readonly fromClients = new Pushed<ClientMessage>();
  readonly beats: Pushed<readonly Buffer[]> = new Pushed(BEATS_WAITING_MAX);
  readonly links = new Pushed<Link>();
  readonly #id: NodeId;
  readonly #sim: Simulation;

  /** The parties that are dialled, by the number of the link to each. */
  #dialled = new Map<number, NodeId>();
  readonly #up = new Set<NodeId>();

  constructor(id: NodeId, sim: Simulation) {
    this.#id = id;
    this.#sim = sim;
  }

  setPeers(peers: readonly Peer[]): readonly string[] {
    const before = this.#dialled;
    this.#dialled = new Map(peers.map((peer) => [peer.id, partyAt(peer.peer)]));
    const tellChanges = (now: typeof before, other: typeof before, up: boolean): void => {
      for (const [peer, party] of now)
        if (other.get(peer) !== party && this.#up.has(party)) this.links.push({ peer, up });
    };
    tellChanges(before, this.#dialled, false);
    tellChanges(this.#dialled, before, true);
    return [];
  }

  /** The connection to another party was made, or lost; that is told if it is dialled. */
  linked(party: NodeId, up: boolean): void {
    if (up) this.#up.add(party);
    else this.#up.delete(party);
    for (const [peer, to] of this.#dialled) if (to === party) this.links.push({ peer, up });
  }

  /** True if it hears what that party publishes. */
  hears(party: NodeId): boolean {
    return [...this.#dialled.values()].includes(party);
  }

  toPeer(peer: number, frames: readonly Uint8Array[]): boolean {
    const party = this.#dialled.get(peer);
    return party !== undefined && this.#sim.network.sendMail(this.#id, party, frames);
  }

  toClient({ route }: Client, frames: readonly Uint8Array[]): void {
    this.#sim.network.reply(this.#id, route, frames);
  }

  wants(topic: string): boolean {
    return topic === HEARTBEAT || this.#sim.plan.clients.isWatched;
  }

  wantsWithin(prefix: string): boolean {
    return this.wants(prefix);
  }

  subscribed(start: string): readonly string[] {
    return this.#sim.watches.subscribed(this.#id).filter((topic) => topic.startsWith(start));
  }

  publish(topic: string, body: Uint8Array): void {
    const { network, judge, watches } = this.#sim;
    if (topic === HEARTBEAT) network.publishBeat(this.#id, topic, body);
    this.#sim.look(() => {
      judge.of(this.#id)?.published(topic, body);
      watches.published(this.#id, topic, body);
    });
  }

  async close(): Promise<void> {
    for (const source of [this.fromPeers, this.fromClients, this.beats, this.links]) source.end();
  }
}

function partyAt(endpoint: string): NodeId {
  return Number(/^\w+:\/\/n(\d+)/.exec(endpoint)?.[1]);
}
