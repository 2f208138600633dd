import { splitMaps } from '../../protocol/client/multi-request.ts';
import { valueEnd } from '../../protocol/msgpack/walk.ts';
import { OPCODES } from '../../protocol/peer/envelope.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { ClientMessage } from '../../transport/network.ts';
import { HEARTBEAT_QUEUE_MAX } from '../../transport/receive.ts';
import type { NetworkPlan } from '../plan.ts';
import type { Chance } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { type Line, Lines, type Party } from './connections.ts';
import type { Host } from './host.ts';
import { Sockets } from './sockets.ts';

/**
 * All that lies between the servers, and between them and their clients. Without faults it behaves
 * as ZeroMQ does: in order and complete on each connection, beats dropped when they pile up. Mail of
 * servers can also be lost, doubled, late or damaged one by one, which ZeroMQ would not do.
 */
export class SimNetwork {
  readonly lines: Lines;
  readonly #sim: Simulation;
  readonly #plan: NetworkPlan;
  readonly #hosts: ReadonlyMap<NodeId, Host>;
  readonly #sockets = new Map<NodeId, Sockets>();
  readonly #slow = new Map<NodeId, Millis>();
  /** To whom one more part of a snapshot is lost. */
  readonly #losesPart = new Set<NodeId>();
  #isHealed = false;

  constructor(sim: Simulation, hosts: readonly Host[]) {
    const { plan } = sim;
    this.#sim = sim;
    this.#plan = plan.network;
    this.#hosts = new Map(hosts.map((host) => [host.id, host]));
    this.lines = new Lines(sim, (party) => !this.#hosts.has(party) || this.#sockets.has(party));
    for (const { id: a } of hosts) {
      for (const { id: b } of hosts) if (a !== b) this.#addServers(a, b);
      for (let i = 1; i <= plan.clients.connections; i += 1) this.#addClients(plan.size + i, a);
    }
  }

  #addServers(a: NodeId, b: NodeId): void {
    const told = (up: boolean): void => {
      this.#host(a).run(() => this.#sockets.get(a)?.linked(b, up));
    };
    this.lines.add('mail', a, b, told);
    this.lines.add('beats', a, b);
  }

  #addClients(connection: Party, server: NodeId): void {
    const { agenda } = this.#sim;
    const told = (up: boolean): void => {
      if (up) return;
      const { now } = agenda;
      // What was replied before is there first.
      agenda.after(this.#plan.delayMs, () => {
        this.#sim.clients.disconnected(connection, server, now);
      });
    };
    this.lines.add('requests', connection, server, told);
    this.lines.add('replies', server, connection);
  }

  #host(id: NodeId): Host {
    return this.#hosts.get(id) as Host;
  }

  open(id: NodeId): Sockets {
    const sockets = new Sockets(id, this.#sim);
    this.#sockets.set(id, sockets);
    this.lines.begin(id);
    return sockets;
  }

  /** A process has ended. @param isNoticed by its peers at once: its machine still runs. */
  close(id: NodeId, isNoticed: boolean): void {
    if (this.#sockets.delete(id)) this.lines.end(id, isNoticed);
  }

  clog(id: NodeId, ms: Millis): void {
    this.#slow.set(id, ms);
  }

  /**
   * From now on mail arrives, soon, once and in order; what is cut is mended by who cut it. Only one
   * more part of a snapshot is lost on its way to each server, if mail was ever lost: nothing that
   * comes later makes up for that, so its sender has to notice.
   */
  heal(): void {
    this.#isHealed = true;
    this.#slow.clear();
    if (this.#plan.parts.drop > 0) for (const id of this.#hosts.keys()) this.#losesPart.add(id);
  }

  #delay({ chance, from, to }: Line): Millis {
    const slow = (this.#slow.get(from) ?? 0) + (this.#slow.get(to) ?? 0);
    // what a process sends after work in its thread leaves when that is done
    const aheadMs = this.#hosts.get(from)?.aheadMs ?? 0;
    return chance.between(0.1, 1) * this.#plan.delayMs + slow + aheadMs;
  }

  #strikes(chance: Chance, fault: keyof NetworkPlan['parts']): boolean {
    const part = this.#plan.parts[fault];
    const isStruck = part > 0 && !this.#isHealed && chance.happens(part);
    if (isStruck) this.#sim.faults[fault] += 1;
    return isStruck;
  }

  /** See Network. */
  sendMail(from: NodeId, to: NodeId, sent: readonly Uint8Array[]): boolean {
    this.#sim.look(() => {
      this.#sim.tell('sent', from, to, sent);
      this.#sim.judge.of(from)?.mailLeaves(to, sent);
    });
    const line = this.lines.find('mail', from, to);
    if (!line?.isUp || line.unread >= this.#plan.messagesMax) return false;
    const { chance } = line;
    const frames = sent as readonly Buffer[];
    const kind = kindOf(frames);
    // a part of a snapshot, rather than the question how much is there
    const isPart = frames.length > 1 && kind === OPCODES.InstallSnapshot;
    const isLast = this.#isHealed && isPart && this.#losesPart.delete(to);
    if (isLast || this.#strikes(chance, 'drop')) return true;
    this.#carry(line, this.#damaged(frames, chance));
    // requests that are passed on are done as often as they come
    if (kind < FIRST_PASSED_ON && this.#strikes(chance, 'duplicate')) this.#carry(line, frames);
    return true;
  }

  #damaged(frames: readonly Buffer[], chance: Chance): readonly Buffer[] {
    return this.#strikes(chance, 'corrupt') ? corrupted(frames, chance) : frames;
  }

  #carry(line: Line, frames: readonly Buffer[]): void {
    const { chance, from, to } = line;
    if (this.#strikes(chance, 'late')) {
      // arrives whatever has become of its connection by then
      const ms = chance.between(0.05, 1) * this.#plan.lateMs;
      this.#sim.agenda.after(ms, () => this.inject('fromPeers', from, to, frames));
    } else line.send(this.#delay(line), (read) => this.inject('fromPeers', from, to, frames, read));
  }

  /** Frames reach a server's port for mail, or for beats, as if they came from `from`. */
  inject(
    port: 'fromPeers' | 'heartbeats',
    from: Party,
    to: NodeId,
    frames: readonly Buffer[],
    read?: () => void,
  ): void {
    const isBeat = port === 'heartbeats';
    this.#host(to).run(() => {
      if (isBeat) read?.();
      this.#sim.tell('arrived', from, to, frames);
      this.#sockets.get(to)?.[port].push(frames, isBeat ? undefined : read);
    });
  }

  /** See Network: dropped, without a word, for those that do not keep up. */
  publishBeat(from: NodeId, topic: string, body: Uint8Array): void {
    const { faults } = this.#sim;
    const frames = [Buffer.from(topic), body as Buffer];
    for (const to of this.#hosts.keys()) {
      const line = this.lines.find('beats', from, to);
      if (!line?.isUp || !this.#sockets.get(to)?.hears(from)) continue;
      this.#sim.tell('sent', from, to, frames);
      const isDeaf = this.#plan.parts.deaf > 0 && from === 1 && to === 2;
      if (isDeaf) faults.deaf += 1;
      if (isDeaf || this.#strikes(line.chance, 'beats')) continue;
      if (line.unread >= HEARTBEAT_QUEUE_MAX) {
        faults.beats += 1;
        continue;
      }
      const arriving = this.#damaged(frames, line.chance);
      line.send(this.#delay(line), (read) => this.inject('heartbeats', from, to, arriving, read));
    }
  }

  /** Clients ask a server, perhaps with the key of a visitor. @returns false if there is no connection to it. */
  ask(
    from: Party,
    to: NodeId,
    frames: readonly Buffer[],
    delimited: boolean,
    principal?: Principal,
  ): boolean {
    const line = this.lines.find('requests', from, to);
    const isBothWays = this.lines.find('replies', to, from)?.isUp;
    if (!line?.isUp || !isBothWays) return false;
    const envelope = delimited ? [Buffer.alloc(0)] : [];
    const client = { route: routeOf(from, line.epoch), envelope, ...(principal && { principal }) };
    const message: ClientMessage = { client, frames };
    line.send(this.#delay(line), (read) => {
      this.#host(to).run(() => this.#sockets.get(to)?.fromClients.push(message, read));
    });
    return true;
  }

  /** A server replies over the connection that was asked over, if it is still there. */
  reply(from: NodeId, route: Buffer, frames: readonly Uint8Array[]): void {
    const to = route[0] as Party;
    const requests = this.lines.find('requests', to, from);
    const line = this.lines.find('replies', from, to);
    if (!line?.isUp || !requests?.isUp || !routeOf(to, requests.epoch).equals(route)) return;
    line.send(this.#delay(line), (read) => {
      read();
      this.#sim.clients.replied(frames.flatMap(splitMaps));
    });
  }
}

function routeOf(party: Party, epoch: number): Buffer {
  return Buffer.from([party, epoch & 0xff, epoch >> 8]);
}

/** Fields of a header before the one that says what kind of mail it is (lib/protocol/peer/envelope.ts). */
const FIELDS_BEFORE_KIND = 5;
const DEPTH = 2;
/** What an array of more than fifteen values begins with; its length follows. */
const ARRAY_16 = 0xdc;
/** Kinds from here on are requests and answers that servers pass on. */
const FIRST_PASSED_ON = 16;

/** What kind of mail it is, as a number of the wire; 0 if it cannot be read. */
export function kindOf([header]: readonly Uint8Array[]): number {
  if (!header) return 0;
  let at = header[0] === ARRAY_16 ? 3 : 1;
  for (let i = 0; i < FIELDS_BEFORE_KIND && at > 0; i += 1) at = valueEnd(header, at, DEPTH);
  return at > 0 ? (header[at] ?? 0) : 0;
}

/** The frames with a few bits turned over, at any place. */
function corrupted(frames: readonly Buffer[], chance: Chance): readonly Buffer[] {
  const bytes = Buffer.concat(frames);
  for (let flips = chance.pick([1, 1, 1, 2, 8, 32]); flips > 0; flips -= 1) {
    const at = chance.whole(0, bytes.length - 1);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << chance.whole(0, 7));
  }
  let end = 0;
  return frames.map(({ length }) => {
    end += length;
    return bytes.subarray(end - length, end);
  });
}
