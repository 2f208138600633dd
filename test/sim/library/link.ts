import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimHost } from '../../../lib/sim/env/host.ts';
import type { SimAddress } from '../../../lib/sim/identity.ts';
import type { CheckedContext } from '../context.ts';
import type { FullConnection, FullConnections } from '../env/connections.ts';

/** The client's side of its links. */
export type LinkOwner = {
  readonly sim: CheckedContext & { readonly network: { readonly connections: FullConnections } };
  readonly host: SimHost;
  /** Partitions that cut this address affect the links. */
  readonly address: SimAddress;
  /** The links that are open. Each link adds and removes itself. */
  readonly links: Set<ClientLink>;
  /** The time that is added to each message in this direction. */
  lagMs(direction: 'toNode' | 'toClient'): Millis;
};

/** A TCP connection between a client process and a node. It reconnects until it is closed. */
export class ClientLink {
  /** The state that was last reported to the process. */
  up = false;
  readonly node: NodeId;
  readonly #owner: LinkOwner;
  readonly #toNode: FullConnection;
  readonly #toClient: FullConnection;
  readonly #onStateChange: (up: boolean) => void;
  #isClosed = false;

  /** @param name Unique within a run. It seeds the delays of the link. */
  constructor(owner: LinkOwner, name: string, node: NodeId, onStateChange: (up: boolean) => void) {
    const { connections } = owner.sim.network;
    const update = (): void => this.#update();
    this.node = node;
    this.#owner = owner;
    this.#onStateChange = onStateChange;
    this.#toNode = connections.add(name, owner.address, node, update);
    this.#toClient = connections.add(name, node, owner.address, update);
    this.#toNode.connect();
    this.#toClient.connect();
    owner.links.add(this);
  }

  /** Resets the connection, and refuses new ones until the returned function is called. */
  refuse(): () => void {
    const unblocks = [this.#toNode.block('reject'), this.#toClient.block('reject')];
    return () => {
      for (const unblock of unblocks) unblock();
    };
  }

  /** Delays all that the node sends until the returned function is called. The connection stays up. */
  stall(): () => void {
    return this.#toClient.block('blackhole');
  }

  /** Drops all traffic from now on without closing the connection, as a NAT does that has forgotten it. */
  forget(): void {
    this.#toNode.block('blackhole');
    this.#toClient.block('blackhole');
  }

  /** Limits the bandwidth of this connection in each direction. */
  throttle(bytesPerMs: number): void {
    this.#toNode.bytesPerMs = bytesPerMs;
    this.#toClient.bytesPerMs = bytesPerMs;
  }

  /** Identifies the current connection. It is null while there is none. */
  get epoch(): number | null {
    const isUp = this.#toNode.isUp && this.#toClient.isUp && !this.#isClosed;
    return isUp ? this.#toNode.epoch : null;
  }

  /** The number of messages that the process has not read yet. */
  get unread(): number {
    return this.#toClient.unread;
  }

  #update(): void {
    const up = this.epoch !== null;
    this.#owner.host.run(() => {
      if (this.#isClosed || up === this.up) return;
      this.up = up;
      this.#onStateChange(up);
    });
  }

  /** Sends a message, which is lost if the connection has broken. */
  sendToNode(deliver: (onRead: () => void) => void, bytes = 0): void {
    if (this.epoch !== null) this.#toNode.send(this.#delayMs('toNode'), deliver, bytes);
  }

  sendToClient(deliver: () => void, bytes = 0): void {
    const arrive = (onRead: () => void): void => {
      this.#owner.host.run(() => {
        onRead();
        if (!this.#isClosed) deliver();
      });
    };
    this.#toClient.send(this.#delayMs('toClient'), arrive, bytes);
  }

  #delayMs(direction: 'toNode' | 'toClient'): Millis {
    const { delayMs } = this.#owner.sim.plan.network;
    return this.#toNode.prng.between(0.1, 1) * delayMs + this.#owner.lagMs(direction);
  }

  /** Messages that were sent before still arrive. */
  close(): void {
    this.#isClosed = true;
    this.#owner.links.delete(this);
    this.up = false;
    for (const connection of [this.#toNode, this.#toClient])
      this.#owner.sim.network.connections.remove(connection);
  }
}
