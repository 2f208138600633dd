import type { Dealer } from 'zeromq';
import { type DialTarget, dial } from './dial.ts';
import { type NodeSocket, type NodeSocketListener, RECONNECT_MS } from './platform.ts';

const DEALER_OPTIONS = {
  sendTimeout: 0,
  immediate: true, // Do not queue messages for a disconnected node.
  sendHighWaterMark: 64,
  receiveHighWaterMark: 0, // Unlimited, because replies are bounded by pending requests.
  reconnectInterval: RECONNECT_MS,
  reconnectMaxInterval: 200, // Find a restarted node quickly.
} as const;

/** Connects an anonymous DEALER socket to the client port of a node. */
export function dialNode(strategy: DialTarget, listener: NodeSocketListener): NodeSocket {
  return dial<Dealer>(strategy, 'Dealer', DEALER_OPTIONS, listener);
}
