import type { NodeId } from '../../raft/types.ts';
import { HEARTBEAT_LINK, PEER_LINK, type SimConnections } from '../env/connections.ts';
import type { FirewallRule } from './firewall-rules.ts';

/** Applies a rule between node `id` and `peers`. Returns a function that removes the rule. */
export function applyFirewallRule(
  connections: SimConnections,
  id: NodeId,
  peers: readonly NodeId[],
  { direction, port, mode }: FirewallRule,
): () => void {
  const selected = peers.flatMap((peer) => {
    const [dialer, listener] = direction === 'outgoing' ? [id, peer] : [peer, id];
    // Peer messages flow toward the listener, and published heartbeats toward the dialer.
    return [
      port === 'events' ? undefined : connections.find(PEER_LINK, dialer, listener),
      port === 'events' ? undefined : connections.find('pings', dialer, listener),
      port === 'peer' ? undefined : connections.find(HEARTBEAT_LINK, listener, dialer),
    ];
  });
  const unblocks = selected.map((connection) => connection?.block(mode));
  return () => {
    for (const unblock of unblocks) unblock?.();
  };
}
