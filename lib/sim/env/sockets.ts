import { HEARTBEAT_TOPIC } from '../../protocol/events.ts';
import type { NodeId } from '../../raft/types.ts';
import type {
  ClientMessage,
  ClientRoute,
  LinkEvent,
  Network,
  PeerEndpoints,
} from '../../transport/network.ts';
import { AsyncQueue, HEARTBEAT_QUEUE_MAX } from '../../transport/receive.ts';
import type { Simulation } from '../simulation.ts';

/** The sockets of one process: the ports of lib/net, with a simulated network behind them. */
export class Sockets implements Network {
  readonly fromPeers: AsyncQueue<readonly Buffer[]> = new AsyncQueue();
  readonly fromClients = new AsyncQueue<ClientMessage>();
  readonly heartbeats: AsyncQueue<readonly Buffer[]> = new AsyncQueue(HEARTBEAT_QUEUE_MAX);
  readonly links = new AsyncQueue<LinkEvent>();
  readonly #id: NodeId;
  readonly #sim: Simulation;

  /** The parties that are dialled, by the number of the link to each. */
  #dialled = new Map<number, NodeId>();
  readonly #up = new Set<NodeId>();

  constructor(id: NodeId, sim: Simulation) {
    this.#id = id;
    this.#sim = sim;
  }

  setPeers(peers: readonly PeerEndpoints[]): readonly string[] {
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

  toClient({ route }: ClientRoute, frames: readonly Uint8Array[]): void {
    this.#sim.network.reply(this.#id, route, frames);
  }

  hasSubscriber(topic: string): boolean {
    return topic === HEARTBEAT_TOPIC || this.#sim.plan.clients.isWatched;
  }

  hasSubscriberUnder(prefix: string): boolean {
    return this.hasSubscriber(prefix);
  }

  listSubscriptions(start: string): readonly string[] {
    return this.#sim.watches.subscribed(this.#id).filter((topic) => topic.startsWith(start));
  }

  publish(topic: string, body: Uint8Array): void {
    const { network, judge, watches } = this.#sim;
    if (topic === HEARTBEAT_TOPIC) network.publishBeat(this.#id, topic, body);
    this.#sim.look(() => {
      judge.of(this.#id)?.published(topic, body);
      watches.published(this.#id, topic, body);
    });
  }

  async close(): Promise<void> {
    for (const source of [this.fromPeers, this.fromClients, this.heartbeats, this.links])
      source.end();
  }
}

function partyAt(endpoint: string): NodeId {
  return Number(/^\w+:\/\/n(\d+)/.exec(endpoint)?.[1]);
}
