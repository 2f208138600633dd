import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimConnections } from './connections.ts';
import type { SimHost } from './host.ts';

/**
 * Adds a ping link (see `Network.pings`). It is up while its connection works and the peer's process is
 * not frozen. A blocked event loop does not make its pings time out.
 */
export function addPingLink(
  connections: SimConnections,
  from: NodeId,
  peer: SimHost,
  onChange: (up: boolean) => void,
): void {
  let isUp = false;
  const setState = (up: boolean): void => {
    if (up === isUp) return;
    isUp = up;
    onChange(up);
  };
  /** @param missedAt the time of the first ping that is still unanswered. */
  const ping = (epoch: number, missedAt: Millis | null): void => {
    if (connection.epoch !== epoch) return;
    const { eventQueue, plan } = connections.sim;
    const timeoutMs = plan.settings.electionMsMin;
    const isAnswered = connection.isResponsive(timeoutMs) && !peer.isFrozen;
    const since = isAnswered ? null : (missedAt ?? eventQueue.now);
    if (since === null || Math.round(eventQueue.now - since) >= timeoutMs) setState(isAnswered);
    eventQueue.after(timeoutMs / 2, () => ping(epoch, since));
  };
  const connection = connections.add('pings', from, peer.id, (up) => {
    if (up) ping(connection.epoch, null);
    else setState(false);
  });
}
