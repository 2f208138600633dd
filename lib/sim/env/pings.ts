import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimConnection, SimConnections } from './connections.ts';
import type { SimHost } from './host.ts';

/**
 * A ping link (see `Network.pings`). It is up while its connection works and the peer's process is not
 * frozen. A very slow link makes its pings time out, but a blocked event loop does not.
 */
export class SimPingLink {
  readonly #connections: SimConnections;
  readonly #connection: SimConnection;
  readonly #peer: SimHost;
  readonly #onChange: (up: boolean) => void;
  #isUp = false;

  constructor(
    connections: SimConnections,
    from: NodeId,
    peer: SimHost,
    onChange: (up: boolean) => void,
  ) {
    this.#connections = connections;
    this.#peer = peer;
    this.#onChange = onChange;
    this.#connection = connections.add('pings', from, peer.id, (up) => {
      if (up) this.#ping(this.#connection.epoch, null);
      else this.#setState(false);
    });
  }

  /** @param missedAt the time of the first ping that is still unanswered. */
  #ping(epoch: number, missedAt: Millis | null): void {
    const connection = this.#connection;
    if (connection.epoch !== epoch) return;
    const { eventQueue, plan } = this.#connections.sim;
    const timeoutMs = plan.settings.electionMsMin;
    const { from, to } = connection;
    const isAnswered =
      this.#delayMs(from, to) + this.#delayMs(to, from) < timeoutMs &&
      !connection.isBlocked &&
      !this.#peer.isFrozen &&
      this.#connections.canConnect(connection);
    const since = isAnswered ? null : (missedAt ?? eventQueue.now);
    if (since === null || Math.round(eventQueue.now - since) >= timeoutMs)
      this.#setState(isAnswered);
    eventQueue.after(timeoutMs / 2, () => this.#ping(epoch, since));
  }

  #delayMs(from: NodeId, to: NodeId): Millis {
    return this.#connections.findBottleneck(from, to)?.delayMs ?? 0;
  }

  #setState(up: boolean): void {
    if (up === this.#isUp) return;
    this.#isUp = up;
    this.#onChange(up);
  }
}
