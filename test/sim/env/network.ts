import { OPCODES } from '../../../lib/protocol/peer/envelope.ts';
import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimConnection } from '../../../lib/sim/env/connections.ts';
import type { SimHost } from '../../../lib/sim/env/host.ts';
import { type NetworkContext, SimNetwork } from '../../../lib/sim/env/network.ts';
import { readOpcode } from '../../../lib/sim/env/opcode.ts';
import type { SimSockets } from '../../../lib/sim/env/sockets.ts';
import type { SimAddress } from '../../../lib/sim/identity.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { FullConnections } from './connections.ts';
import { FullSockets, type FullSocketsContext } from './sockets.ts';

/** The length distinguishes the routes of `addRoute` from those of the simulated clients. */
const ADDED_ROUTE_BYTES = 4;

/**
 * A network that also serves client libraries, corrupts messages, makes nodes miss all heartbeats,
 * and shows the checker what the nodes send.
 */
export class FullNetwork extends SimNetwork {
  declare readonly connections: FullConnections;
  declare protected readonly sim: NetworkContext & FullSocketsContext;
  /** The receivers of replies for client libraries, which have connections of their own. */
  readonly #routes: ((frames: readonly Uint8Array[]) => void)[] = [];
  /** The nodes that lose every heartbeat, with the time until which they do. */
  readonly #deafUntil = new Map<NodeId, Millis>();
  /** The direction that the `deaf` fault applies to. */
  readonly #deafLink: { readonly from: NodeId; readonly to: NodeId };

  constructor(sim: NetworkContext & FullSocketsContext, hosts: readonly SimHost[]) {
    super(sim, hosts);
    const { plan } = sim;
    const prng = derivePrng(plan.seed, 'deaf');
    const from = prng.integer(1, plan.size);
    this.#deafLink = { from, to: 1 + ((from + prng.integer(0, plan.size - 2)) % plan.size) };
  }

  protected override createConnections(
    isRunning: (address: SimAddress) => boolean,
  ): FullConnections {
    return new FullConnections(this.sim, isRunning);
  }

  /** Drops the published and the direct heartbeats to a node for `ms`. Entries still arrive. */
  dropHeartbeats(to: NodeId, ms: Millis): void {
    this.#deafUntil.set(to, this.sim.eventQueue.now + ms);
  }

  #isDeaf(id: NodeId): boolean {
    return this.sim.eventQueue.now < (this.#deafUntil.get(id) ?? 0);
  }

  override heal(): void {
    super.heal();
    this.#deafUntil.clear();
  }

  /** Lets the message faults of the plan occur again after `heal`. */
  resumeFaults(): void {
    this.isHealed = false;
  }

  protected override losesMessage(link: SimConnection, frames: readonly Buffer[]): boolean {
    const isHeartbeat = readOpcode(frames) === OPCODES.Heartbeat;
    return (isHeartbeat && this.#isDeaf(link.to)) || super.losesMessage(link, frames);
  }

  protected override losesHeartbeat(link: SimConnection): boolean {
    const { plan, faults } = this.sim;
    const { from, to } = link;
    const isBlackholed =
      plan.network.parts.deaf > 0 && from === this.#deafLink.from && to === this.#deafLink.to;
    if (isBlackholed) faults.deaf += 1;
    return isBlackholed || this.#isDeaf(to) || super.losesHeartbeat(link);
  }

  protected override carry(frames: readonly Buffer[], prng: Prng): readonly Buffer[] {
    return this.shouldInject(prng, 'corrupt') ? corrupt(frames, prng) : frames;
  }

  override open(id: NodeId): SimSockets {
    return super.open(id, new FullSockets(id, this.sim));
  }

  /** Cuts the links between one address and each of the others, in both directions. */
  cutBetween(address: SimAddress, others: readonly SimAddress[]): () => void {
    return this.connections.cut(
      others.flatMap((it) => [[address, it] as const, [it, address] as const]),
    );
  }

  override sendPeerMessage(from: NodeId, to: NodeId, frames: readonly Uint8Array[]): boolean {
    const isSent = super.sendPeerMessage(from, to, frames);
    this.sim.observe(() => this.sim.checker.forNode(from)?.checkSend(to, frames));
    return isSent;
  }

  /** Returns a new routing ID, whose replies go to `onReplies`. */
  addRoute(onReplies: (frames: readonly Uint8Array[]) => void): Buffer {
    const route = Buffer.alloc(ADDED_ROUTE_BYTES);
    route.writeUInt32BE(this.#routes.push(onReplies) - 1);
    return route;
  }

  override sendReply(from: NodeId, route: Buffer, frames: readonly Uint8Array[]): void {
    if (route.length === ADDED_ROUTE_BYTES) this.#routes[route.readUInt32BE()]?.(frames);
    else super.sendReply(from, route, frames);
  }
}

/** Returns a copy of the frames with a few random bits flipped. */
function corrupt(frames: readonly Buffer[], prng: Prng): readonly Buffer[] {
  const bytes = Buffer.concat(frames);
  for (let flips = prng.pick([1, 1, 1, 2, 8, 32]); flips > 0; flips -= 1) {
    const at = prng.integer(0, bytes.length - 1);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << prng.integer(0, 7));
  }
  let end = 0;
  return frames.map(({ length }) => {
    end += length;
    return bytes.subarray(end - length, end);
  });
}
