import type { NodeId } from '../../../lib/raft/types.ts';
import { HEARTBEAT_LINK, PEER_LINK } from '../../../lib/sim/env/connections.ts';
import type { BlockMode, FullConnections } from '../env/connections.ts';

/** Selects the connections between one node and its peers that a firewall blocks. */
export type FirewallRule = {
  /** `outgoing` selects the connections that the node dials, and `incoming` those that it accepts. */
  readonly direction: 'outgoing' | 'incoming';
  /** The port that is dialed. */
  readonly port: 'peer' | 'events' | 'both';
  readonly mode: BlockMode;
};

/** Every combination of direction, port and mode. */
export const FIREWALL_RULES: readonly FirewallRule[] = (['outgoing', 'incoming'] as const).flatMap(
  (direction) =>
    (['peer', 'events', 'both'] as const).flatMap((port) =>
      (['reject', 'drop', 'blackhole'] as const).map((mode) => ({ direction, port, mode })),
    ),
);

/** Applies a rule between node `id` and `peers`. Returns a function that removes the rule. */
export function applyFirewallRule(
  connections: FullConnections,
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
