import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimConnection, SimConnections } from './connections.ts';
import type { SimHost } from './host.ts';

/**
 * A ping link (see `Network.pings`). It is up while its connection works and the peer's process is not
 * frozen. A blocked event loop does not make its pings time out.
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
    const isAnswered = connection.isResponsive(timeoutMs) && !this.#peer.isFrozen;
    const since = isAnswered ? null : (missedAt ?? eventQueue.now);
    if (since === null || Math.round(eventQueue.now - since) >= timeoutMs)
      this.#setState(isAnswered);
    eventQueue.after(timeoutMs / 2, () => this.#ping(epoch, since));
  }

  #setState(up: boolean): void {
    if (up === this.#isUp) return;
    this.#isUp = up;
    this.#onChange(up);
  }
}
