import { HEARTBEAT_TOPIC, ROLE_TOPIC } from '../../protocol/events.ts';
import type { NodeId } from '../../raft/types.ts';
import type {
  ClientMessage,
  ClientRoute,
  LinkEvent,
  Network,
  PeerEndpoints,
  Subscribers,
} from '../../transport/network.ts';
import { AsyncQueue, HEARTBEAT_QUEUE_MAX } from '../../transport/receive.ts';
import type { SimContext } from '../context.ts';
import { parseAddress } from '../identity.ts';

export type SocketsContext = SimContext & {
  readonly network: {
    sendPeerMessage(from: NodeId, to: NodeId, frames: readonly Uint8Array[]): boolean;
    sendReply(from: NodeId, route: Buffer, frames: readonly Uint8Array[]): void;
    publishRole(from: NodeId, topic: string, body: Uint8Array): void;
    publishHeartbeat(from: NodeId, topic: string, body: Uint8Array): void;
  };
};

/** The `Network` implementation for one simulated process. */
export class SimSockets implements Network {
  readonly fromPeers: AsyncQueue<readonly Buffer[]> = new AsyncQueue();
  readonly fromClients = new AsyncQueue<ClientMessage>();
  readonly heartbeats: AsyncQueue<readonly Buffer[]> = new AsyncQueue(HEARTBEAT_QUEUE_MAX);
  readonly links = new AsyncQueue<LinkEvent>();
  readonly pings = new AsyncQueue<LinkEvent>();
  readonly syncRequests = new AsyncQueue<string>();
  readonly subscribers: Subscribers = { hasAnyUnder: () => false, onChange: () => {} };
  protected readonly id: NodeId;
  protected readonly sim: SocketsContext;

  /** The address of each dialed peer, by link ID. */
  #dialled = new Map<number, NodeId>();
  readonly #connected = { links: new Set<NodeId>(), pings: new Set<NodeId>() };

  constructor(id: NodeId, sim: SocketsContext) {
    this.id = id;
    this.sim = sim;
  }

  setPeers(peers: readonly PeerEndpoints[]): readonly string[] {
    const before = this.#dialled;
    this.#dialled = new Map(peers.map((peer) => [peer.id, parseAddress(peer.peer)]));
    const reportChanges = (now: typeof before, other: typeof before, up: boolean): void => {
      for (const [peer, address] of now) {
        if (other.get(peer) === address) continue;
        if (this.#connected.links.has(address)) this.links.push({ peer, up });
        if (this.#connected.pings.has(address)) this.pings.push({ peer, up });
      }
    };
    reportChanges(before, this.#dialled, false);
    reportChanges(this.#dialled, before, true);
    return [];
  }

  /** Records that a connection went up or down, and notifies the node if it dials that address. */
  onConnectionChange(address: NodeId, up: boolean, kind: 'links' | 'pings' = 'links'): void {
    if (up) this.#connected[kind].add(address);
    else this.#connected[kind].delete(address);
    for (const [peer, to] of this.#dialled) if (to === address) this[kind].push({ peer, up });
  }

  /** Returns true if this process subscribes to what `address` publishes. */
  isSubscribedTo(address: NodeId): boolean {
    return [...this.#dialled.values()].includes(address);
  }

  toPeer(peer: number, frames: readonly Uint8Array[]): boolean {
    const address = this.#dialled.get(peer);
    return address !== undefined && this.sim.network.sendPeerMessage(this.id, address, frames);
  }

  toClient({ route }: ClientRoute, frames: readonly Uint8Array[]): void {
    this.sim.network.sendReply(this.id, route, frames);
  }

  hasSubscriber(topic: string): boolean {
    if (topic === ROLE_TOPIC && this.#dialled.size > 0) return true;
    return topic === HEARTBEAT_TOPIC || this.sim.plan.clients.isWatched;
  }

  hasSubscriberUnder(prefix: string): boolean {
    return this.hasSubscriber(prefix) || this.listSubscriptions(prefix).length > 0;
  }

  /** Only the peers subscribe. */
  listSubscriptions(_: string): readonly string[] {
    return [];
  }

  publish(topic: string, body: Uint8Array): void {
    const { network } = this.sim;
    if (topic === HEARTBEAT_TOPIC) network.publishHeartbeat(this.id, topic, body);
    if (topic === ROLE_TOPIC) network.publishRole(this.id, topic, body);
  }

  async offer(topic: string, body: Uint8Array): Promise<boolean> {
    this.publish(topic, body);
    return true;
  }

  countDrops(): number {
    return 0;
  }

  async close(): Promise<void> {
    this.syncRequests.end();
    this.pings.end();
    for (const source of [this.fromPeers, this.fromClients, this.heartbeats, this.links])
      source.end();
  }
}
