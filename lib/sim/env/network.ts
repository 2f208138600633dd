import { splitMaps } from '../../protocol/client/multi-request.ts';
import { OPCODES } from '../../protocol/peer/envelope.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { ClientMessage } from '../../transport/network.ts';
import { HEARTBEAT_QUEUE_MAX } from '../../transport/receive.ts';
import type { SimAddress } from '../identity.ts';
import type { NetworkPlan } from '../plan.ts';
import type { Prng } from '../prng.ts';
import { HEARTBEAT_LINK, PEER_LINK, type SimConnection, SimConnections } from './connections.ts';
import type { SimHost } from './host.ts';
import { readOpcode } from './opcode.ts';
import { addPingLink } from './pings.ts';
import { SimSockets, type SocketsContext } from './sockets.ts';

export type NetworkContext = SocketsContext & {
  readonly clients: {
    onReplies(frames: readonly Uint8Array[]): void;
    onDisconnect(connection: SimAddress, node: NodeId, at: Millis): void;
  };
};

/**
 * The simulated network between nodes, and between nodes and clients.
 *
 * Without faults it behaves like ZeroMQ: each connection delivers all messages in order, and
 * heartbeats are dropped when their queue is full. With faults, individual peer messages can also
 * be lost, duplicated or delayed, which ZeroMQ itself would not do.
 */
export class SimNetwork {
  readonly connections: SimConnections;
  /** The factor by which messages are currently faster than the plan says. */
  speedup = 1;
  protected readonly sim: NetworkContext;
  readonly #plan: NetworkPlan;
  readonly #hosts: ReadonlyMap<NodeId, SimHost>;
  readonly #sockets = new Map<NodeId, SimSockets>();
  readonly #extraDelayMs = new Map<NodeId, Millis>();
  /** The nodes that lose one more snapshot chunk after the network heals. */
  readonly #dropNextChunk = new Set<NodeId>();
  protected isHealed = false;

  constructor(sim: NetworkContext, hosts: readonly SimHost[]) {
    const { plan } = sim;
    this.sim = sim;
    this.#plan = plan.network;
    this.#hosts = new Map(hosts.map((host) => [host.id, host]));
    this.connections = this.createConnections(
      (address) => !this.#hosts.has(address) || this.#sockets.has(address),
    );
    for (const { id: a } of hosts) {
      for (const { id: b } of hosts) if (a !== b) this.#connectPeers(a, b);
      for (let i = 1; i <= plan.clients.connections; i += 1) this.#connectClient(plan.size + i, a);
    }
  }

  protected createConnections(isRunning: (address: SimAddress) => boolean): SimConnections {
    return new SimConnections(this.sim, isRunning);
  }

  #connectPeers(a: NodeId, b: NodeId): void {
    const onStateChange = (up: boolean): void => {
      this.#host(a).run(() => this.#sockets.get(a)?.onConnectionChange(b, up));
    };
    // The connection names are seed labels, so changing them would change every run.
    this.connections.add(PEER_LINK, a, b, onStateChange);
    this.connections.add(HEARTBEAT_LINK, a, b);
    addPingLink(this.connections, a, this.#host(b), (up) => {
      this.#host(a).run(() => this.#sockets.get(a)?.onConnectionChange(b, up, 'pings'));
    });
  }

  #connectClient(connection: SimAddress, node: NodeId): void {
    const { eventQueue } = this.sim;
    const onStateChange = (up: boolean): void => {
      if (up) return;
      const { now } = eventQueue;
      // Replies that were sent before the disconnect arrive first.
      eventQueue.after(this.#plan.delayMs, () => {
        this.sim.clients.onDisconnect(connection, node, now);
      });
    };
    this.connections.add('requests', connection, node, onStateChange);
    this.connections.add('replies', node, connection);
  }

  #host(id: NodeId): SimHost {
    return this.#hosts.get(id) as SimHost;
  }

  open(id: NodeId, sockets = new SimSockets(id, this.sim)): SimSockets {
    this.#sockets.set(id, sockets);
    this.connections.onProcessStart(id);
    return sockets;
  }

  /**
   * Closes the sockets of a process that exited.
   *
   * @param isDetected true if peers notice immediately, because the host is still running.
   */
  close(id: NodeId, isDetected: boolean): void {
    if (this.#sockets.delete(id)) this.connections.onProcessExit(id, isDetected);
  }

  /** Adds `ms` of delay to every message to or from a node. Zero removes the delay. */
  clog(id: NodeId, ms: Millis): void {
    this.#extraDelayMs.set(id, ms);
  }

  /**
   * Ends all message faults, so that messages arrive promptly, once and in order. The fault
   * injector heals partitions separately.
   *
   * If the plan drops messages, each node still loses one more snapshot chunk. No later message
   * makes up for that loss, so the sender has to detect it.
   */
  heal(): void {
    this.isHealed = true;
    this.#extraDelayMs.clear();
    if (this.#plan.parts.drop > 0) for (const id of this.#hosts.keys()) this.#dropNextChunk.add(id);
  }

  #delay({ prng, from, to }: SimConnection): Millis {
    const extraDelayMs = (this.#extraDelayMs.get(from) ?? 0) + (this.#extraDelayMs.get(to) ?? 0);
    // A message that is sent after blocking work leaves when that work has finished.
    const aheadMs = this.#hosts.get(from)?.aheadMs ?? 0;
    return (prng.between(0.1, 1) * this.#plan.delayMs) / this.speedup + extraDelayMs + aheadMs;
  }

  protected shouldInject(prng: Prng, fault: keyof NetworkPlan['parts']): boolean {
    const probability = this.#plan.parts[fault];
    const isInjected = probability > 0 && !this.isHealed && prng.happens(probability);
    if (isInjected) this.sim.faults[fault] += 1;
    return isInjected;
  }

  /** Sends a peer message. Returns false if the connection is down or its queue is full. */
  sendPeerMessage(from: NodeId, to: NodeId, sent: readonly Uint8Array[]): boolean {
    this.sim.observe(() => this.sim.trace('onSend', from, to, sent));
    const link = this.connections.find(PEER_LINK, from, to);
    if (!link?.isUp || link.unread >= this.#plan.messagesMax) return false;
    const { prng } = link;
    const frames = sent as readonly Buffer[];
    if (this.losesMessage(link, frames)) return true;
    this.#transmit(link, this.carry(frames, prng));
    // Forwarded requests are not deduplicated, so only Raft messages are duplicated.
    if (readOpcode(frames) < FIRST_FORWARDING_OPCODE && this.shouldInject(prng, 'duplicate'))
      this.#transmit(link, frames);
    return true;
  }

  protected losesMessage({ prng, to }: SimConnection, frames: readonly Buffer[]): boolean {
    // A message without a data frame only queries the receiver's offset.
    const isChunk = frames.length > 1 && readOpcode(frames) === OPCODES.InstallSnapshot;
    const isDroppedChunk = this.isHealed && isChunk && this.#dropNextChunk.delete(to);
    return isDroppedChunk || this.shouldInject(prng, 'drop');
  }

  protected losesHeartbeat({ prng }: SimConnection): boolean {
    return this.shouldInject(prng, 'beats');
  }

  /** Returns the frames as they arrive. */
  protected carry(frames: readonly Buffer[], _: Prng): readonly Buffer[] {
    return frames;
  }

  #transmit(link: SimConnection, frames: readonly Buffer[]): void {
    const { prng, from, to } = link;
    if (this.shouldInject(prng, 'late')) {
      // A delayed message arrives even if its connection has broken in the meantime.
      const ms = prng.between(0.05, 1) * this.#plan.lateMs;
      this.sim.eventQueue.after(ms, () => this.inject('fromPeers', from, to, frames));
      return;
    }
    link.send(
      this.#delay(link),
      (onRead) => this.inject('fromPeers', from, to, frames, onRead),
      countBytes(frames),
    );
  }

  /** Delivers frames to a node's peer or heartbeat socket, as if `from` had sent them. */
  inject(
    port: 'fromPeers' | 'heartbeats',
    from: SimAddress,
    to: NodeId,
    frames: readonly Buffer[],
    onRead?: () => void,
  ): void {
    const isHeartbeat = port === 'heartbeats';
    this.#host(to).run(() => {
      if (isHeartbeat) onRead?.();
      this.sim.trace('onReceive', from, to, frames);
      this.#sockets.get(to)?.[port].push(frames, isHeartbeat ? undefined : onRead);
    });
  }

  /** Publishes a role change to the peers, on the connections that carry heartbeats. */
  publishRole(from: NodeId, topic: string, body: Uint8Array): void {
    const frames = [Buffer.from(topic), body as Buffer];
    for (const [to, sockets] of this.#sockets) {
      const link = this.connections.find(HEARTBEAT_LINK, from, to);
      if (!link?.isUp || !sockets.isSubscribedTo(from)) continue;
      if (this.shouldInject(link.prng, 'beats')) continue;
      link.send(this.#delay(link), (onRead) => {
        onRead();
        this.#host(to).run(() => this.#sockets.get(to)?.heartbeats.push(frames));
      });
    }
  }

  /** Publishes a heartbeat. It is silently dropped for subscribers whose queue is full. */
  publishHeartbeat(from: NodeId, topic: string, body: Uint8Array): void {
    const frames = [Buffer.from(topic), body as Buffer];
    for (const to of this.#hosts.keys()) {
      const link = this.connections.find(HEARTBEAT_LINK, from, to);
      if (!link?.isUp || !this.#sockets.get(to)?.isSubscribedTo(from)) continue;
      this.sim.trace('onSend', from, to, frames);
      if (this.losesHeartbeat(link)) continue;
      if (link.unread >= HEARTBEAT_QUEUE_MAX) {
        this.sim.faults.beats += 1;
        continue;
      }
      const arriving = this.carry(frames, link.prng);
      link.send(this.#delay(link), (onRead) =>
        this.inject('heartbeats', from, to, arriving, onRead),
      );
    }
  }

  /**
   * Sends client requests to a node, optionally authenticated. Returns false if there is no
   * connection.
   */
  sendRequest(
    from: SimAddress,
    to: NodeId,
    frames: readonly Buffer[],
    delimited: boolean,
    principal?: Principal,
  ): boolean {
    const link = this.connections.find('requests', from, to);
    const canReply = this.connections.find('replies', to, from)?.isUp;
    if (!link?.isUp || !canReply) return false;
    const envelope = delimited ? [Buffer.alloc(0)] : [];
    const client = {
      route: createRoute(from, link.epoch),
      envelope,
      ...(principal && { principal }),
    };
    const message: ClientMessage = { client, frames };
    link.send(
      this.#delay(link),
      (onRead) => this.deliverRequest(to, message, onRead),
      countBytes(frames),
    );
    return true;
  }

  deliverRequest(to: NodeId, message: ClientMessage, onRead: () => void): void {
    this.#host(to).run(() => this.#sockets.get(to)?.fromClients.push(message, onRead));
  }

  /** Sends a reply over the connection that carried the request, if that connection is still up. */
  sendReply(from: NodeId, route: Buffer, frames: readonly Uint8Array[]): void {
    const to = route[0] as SimAddress;
    const requests = this.connections.find('requests', to, from);
    const link = this.connections.find('replies', from, to);
    if (!link?.isUp || !requests?.isUp || !createRoute(to, requests.epoch).equals(route)) return;
    const deliver = (onRead: () => void): void => {
      onRead();
      this.sim.clients.onReplies(frames.flatMap(splitMaps));
    };
    link.send(this.#delay(link), deliver, countBytes(frames));
  }
}

function createRoute(address: SimAddress, epoch: number): Buffer {
  return Buffer.from([address, epoch & 0xff, epoch >> 8]);
}

/** Opcodes from this one up belong to forwarded requests and their replies. */
const FIRST_FORWARDING_OPCODE = 16;

export function countBytes(frames: readonly Uint8Array[]): number {
  return frames.reduce((sum, { length }) => sum + length, 0);
}
