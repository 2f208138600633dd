import { splitMaps } from '../../protocol/client/multi-request.ts';
import { valueEnd } from '../../protocol/msgpack/walk.ts';
import { OPCODES } from '../../protocol/peer/envelope.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { ClientMessage } from '../../transport/network.ts';
import { HEARTBEAT_QUEUE_MAX } from '../../transport/receive.ts';
import type { NetworkPlan } from '../plan.ts';
import type { Prng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { type SimAddress, type SimConnection, SimConnections } from './connections.ts';
import type { SimHost } from './host.ts';
import { SimSockets } from './sockets.ts';

/**
 * All that lies between the servers, and between them and their clients. Without faults it behaves
 * as ZeroMQ does: in order and complete on each connection, beats dropped when they pile up. Mail of
 * servers can also be lost, doubled, late or damaged one by one, which ZeroMQ would not do.
 */
export class SimNetwork {
  readonly connections: SimConnections;
  readonly #sim: Simulation;
  readonly #plan: NetworkPlan;
  readonly #hosts: ReadonlyMap<NodeId, SimHost>;
  readonly #sockets = new Map<NodeId, SimSockets>();
  readonly #extraDelayMs = new Map<NodeId, Millis>();
  /** To whom one more part of a snapshot is lost. */
  readonly #dropNextChunk = new Set<NodeId>();
  #isHealed = false;

  constructor(sim: Simulation, hosts: readonly SimHost[]) {
    const { plan } = sim;
    this.#sim = sim;
    this.#plan = plan.network;
    this.#hosts = new Map(hosts.map((host) => [host.id, host]));
    this.connections = new SimConnections(
      sim,
      (address) => !this.#hosts.has(address) || this.#sockets.has(address),
    );
    for (const { id: a } of hosts) {
      for (const { id: b } of hosts) if (a !== b) this.#connectPeers(a, b);
      for (let i = 1; i <= plan.clients.connections; i += 1) this.#connectClient(plan.size + i, a);
    }
  }

  #connectPeers(a: NodeId, b: NodeId): void {
    const onStateChange = (up: boolean): void => {
      this.#host(a).run(() => this.#sockets.get(a)?.onConnectionChange(b, up));
    };
    this.connections.add('mail', a, b, onStateChange);
    this.connections.add('beats', a, b);
  }

  #connectClient(connection: SimAddress, node: NodeId): void {
    const { eventQueue } = this.#sim;
    const onStateChange = (up: boolean): void => {
      if (up) return;
      const { now } = eventQueue;
      // What was replied before is there first.
      eventQueue.after(this.#plan.delayMs, () => {
        this.#sim.clients.onDisconnect(connection, node, now);
      });
    };
    this.connections.add('requests', connection, node, onStateChange);
    this.connections.add('replies', node, connection);
  }

  #host(id: NodeId): SimHost {
    return this.#hosts.get(id) as SimHost;
  }

  open(id: NodeId): SimSockets {
    const sockets = new SimSockets(id, this.#sim);
    this.#sockets.set(id, sockets);
    this.connections.onProcessStart(id);
    return sockets;
  }

  /** A process has ended. @param isNoticed by its peers at once: its machine still runs. */
  close(id: NodeId, isDetected: boolean): void {
    if (this.#sockets.delete(id)) this.connections.onProcessExit(id, isDetected);
  }

  clog(id: NodeId, ms: Millis): void {
    this.#extraDelayMs.set(id, ms);
  }

  /**
   * From now on mail arrives, soon, once and in order; what is cut is mended by who cut it. Only one
   * more part of a snapshot is lost on its way to each server, if mail was ever lost: nothing that
   * comes later makes up for that, so its sender has to notice.
   */
  heal(): void {
    this.#isHealed = true;
    this.#extraDelayMs.clear();
    if (this.#plan.parts.drop > 0) for (const id of this.#hosts.keys()) this.#dropNextChunk.add(id);
  }

  #delay({ prng, from, to }: SimConnection): Millis {
    const slow = (this.#extraDelayMs.get(from) ?? 0) + (this.#extraDelayMs.get(to) ?? 0);
    // what a process sends after work in its thread leaves when that is done
    const aheadMs = this.#hosts.get(from)?.aheadMs ?? 0;
    return prng.between(0.1, 1) * this.#plan.delayMs + slow + aheadMs;
  }

  #shouldInject(prng: Prng, fault: keyof NetworkPlan['parts']): boolean {
    const probability = this.#plan.parts[fault];
    const isInjected = probability > 0 && !this.#isHealed && prng.happens(probability);
    if (isInjected) this.#sim.faults[fault] += 1;
    return isInjected;
  }

  /** See Network. */
  sendPeerMessage(from: NodeId, to: NodeId, sent: readonly Uint8Array[]): boolean {
    this.#sim.observe(() => {
      this.#sim.trace('onSend', from, to, sent);
      this.#sim.checker.forNode(from)?.checkSend(to, sent);
    });
    const link = this.connections.find('mail', from, to);
    if (!link?.isUp || link.unread >= this.#plan.messagesMax) return false;
    const { prng } = link;
    const frames = sent as readonly Buffer[];
    const kind = readOpcode(frames);
    // a part of a snapshot, rather than the question how much is there
    const isChunk = frames.length > 1 && kind === OPCODES.InstallSnapshot;
    const isDroppedChunk = this.#isHealed && isChunk && this.#dropNextChunk.delete(to);
    if (isDroppedChunk || this.#shouldInject(prng, 'drop')) return true;
    this.#transmit(link, this.#maybeCorrupt(frames, prng));
    // requests that are passed on are done as often as they come
    if (kind < FIRST_FORWARDING_OPCODE && this.#shouldInject(prng, 'duplicate'))
      this.#transmit(link, frames);
    return true;
  }

  #maybeCorrupt(frames: readonly Buffer[], prng: Prng): readonly Buffer[] {
    return this.#shouldInject(prng, 'corrupt') ? corrupt(frames, prng) : frames;
  }

  #transmit(link: SimConnection, frames: readonly Buffer[]): void {
    const { prng, from, to } = link;
    if (this.#shouldInject(prng, 'late')) {
      // arrives whatever has become of its connection by then
      const ms = prng.between(0.05, 1) * this.#plan.lateMs;
      this.#sim.eventQueue.after(ms, () => this.inject('fromPeers', from, to, frames));
    } else
      link.send(this.#delay(link), (onRead) => this.inject('fromPeers', from, to, frames, onRead));
  }

  /** Frames reach a server's port for mail, or for beats, as if they came from `from`. */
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
      this.#sim.trace('onReceive', from, to, frames);
      this.#sockets.get(to)?.[port].push(frames, isHeartbeat ? undefined : onRead);
    });
  }

  /** See Network: dropped, without a word, for those that do not keep up. */
  publishHeartbeat(from: NodeId, topic: string, body: Uint8Array): void {
    const { faults } = this.#sim;
    const frames = [Buffer.from(topic), body as Buffer];
    for (const to of this.#hosts.keys()) {
      const link = this.connections.find('beats', from, to);
      if (!link?.isUp || !this.#sockets.get(to)?.isSubscribedTo(from)) continue;
      this.#sim.trace('onSend', from, to, frames);
      const isBlackholed = this.#plan.parts.deaf > 0 && from === 1 && to === 2;
      if (isBlackholed) faults.deaf += 1;
      if (isBlackholed || this.#shouldInject(link.prng, 'beats')) continue;
      if (link.unread >= HEARTBEAT_QUEUE_MAX) {
        faults.beats += 1;
        continue;
      }
      const arriving = this.#maybeCorrupt(frames, link.prng);
      link.send(this.#delay(link), (onRead) =>
        this.inject('heartbeats', from, to, arriving, onRead),
      );
    }
  }

  /** Clients ask a server, perhaps with the key of a visitor. @returns false if there is no connection to it. */
  sendRequest(
    from: SimAddress,
    to: NodeId,
    frames: readonly Buffer[],
    delimited: boolean,
    principal?: Principal,
  ): boolean {
    const link = this.connections.find('requests', from, to);
    const isBothWays = this.connections.find('replies', to, from)?.isUp;
    if (!link?.isUp || !isBothWays) return false;
    const envelope = delimited ? [Buffer.alloc(0)] : [];
    const client = {
      route: createRoute(from, link.epoch),
      envelope,
      ...(principal && { principal }),
    };
    const message: ClientMessage = { client, frames };
    link.send(this.#delay(link), (onRead) => {
      this.#host(to).run(() => this.#sockets.get(to)?.fromClients.push(message, onRead));
    });
    return true;
  }

  /** A server replies over the connection that was asked over, if it is still there. */
  sendReply(from: NodeId, route: Buffer, frames: readonly Uint8Array[]): void {
    const to = route[0] as SimAddress;
    const requests = this.connections.find('requests', to, from);
    const link = this.connections.find('replies', from, to);
    if (!link?.isUp || !requests?.isUp || !createRoute(to, requests.epoch).equals(route)) return;
    link.send(this.#delay(link), (onRead) => {
      onRead();
      this.#sim.clients.onReplies(frames.flatMap(splitMaps));
    });
  }
}

function createRoute(address: SimAddress, epoch: number): Buffer {
  return Buffer.from([address, epoch & 0xff, epoch >> 8]);
}

/** Fields of a header before the one that says what kind of mail it is (lib/protocol/peer/envelope.ts). */
const FIELDS_BEFORE_KIND = 5;
const DEPTH = 2;
/** What an array of more than fifteen values begins with; its length follows. */
const ARRAY_16 = 0xdc;
/** Kinds from here on are requests and answers that servers pass on. */
const FIRST_FORWARDING_OPCODE = 16;

/** What kind of mail it is, as a number of the wire; 0 if it cannot be read. */
export function readOpcode([header]: readonly Uint8Array[]): number {
  if (!header) return 0;
  let at = header[0] === ARRAY_16 ? 3 : 1;
  for (let i = 0; i < FIELDS_BEFORE_KIND && at > 0; i += 1) at = valueEnd(header, at, DEPTH);
  return at > 0 ? (header[at] ?? 0) : 0;
}

/** The frames with a few bits turned over, at any place. */
function corrupt(frames: readonly Buffer[], prng: Prng): readonly Buffer[] {
  const bytes = Buffer.concat(frames);
  for (let flips = prng.pick([1, 1, 1, 2, 8, 32]); flips > 0; flips -= 1) {
    const at = prng.whole(0, bytes.length - 1);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.whole(0, 7));
  }
  let end = 0;
  return frames.map(({ length }) => {
    end += length;
    return bytes.subarray(end - length, end);
  });
}
