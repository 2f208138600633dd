import type { FuzzTarget } from '../target.ts';
import { clientPort } from './network/client-port.ts';
import { http } from './network/http.ts';
import { forwardedBatches, heartbeats, peerMessages } from './network/peers.ts';
import { events, replies, subscriptions, values } from './network/replies.ts';
import { fastPath, frames, logEntries } from './network/requests.ts';

/** Parsers of data that arrives over a socket. */
export const NETWORK_TARGETS: readonly FuzzTarget[] = [
  values,
  fastPath,
  frames,
  logEntries,
  peerMessages,
  forwardedBatches,
  heartbeats,
  replies,
  events,
  subscriptions,
  clientPort('async'),
  clientPort('threaded'),
  http,
];
