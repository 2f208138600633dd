import type { NodeId } from '../../../lib/raft/types.ts';
import { type NetworkContext, SimNetwork } from '../../../lib/sim/env/network.ts';
import type { SimSockets } from '../../../lib/sim/env/sockets.ts';
import type { SimAddress } from '../../../lib/sim/identity.ts';
import { FullSockets, type FullSocketsContext } from './sockets.ts';

/** The length distinguishes the routes of `addRoute` from those of the simulated clients. */
const ADDED_ROUTE_BYTES = 4;

/** A network that also serves client libraries, and shows the checker what the nodes send. */
export class FullNetwork extends SimNetwork {
  declare protected readonly sim: NetworkContext & FullSocketsContext;
  /** The receivers of replies for client libraries, which have connections of their own. */
  readonly #routes: ((frames: readonly Uint8Array[]) => void)[] = [];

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
