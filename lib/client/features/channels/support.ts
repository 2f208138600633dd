import { CHANNEL_SEND } from '../../../protocol/channels.ts';
import { type ClientErrorReply, clientErrorReply } from '../../common/error.ts';
import type { Connection } from '../../connections/connection.ts';
import { isAvailable } from '../../connections/node-choice.ts';

/** A new client needs a moment to find all members, one of which may support channels. */
export const DISCOVERY_MS = 1000;

export const UNSUPPORTED: ClientErrorReply = clientErrorReply(
  'UNKNOWN_OP',
  'no reachable node supports channels; upgrade the nodes to raftmq 0.6.0 or later. A custom state ' +
    `machine must also leave the operation ${CHANNEL_SEND} to the node`,
);

export function canPublish(connection: Connection): boolean {
  return connection.supportsChannels && isAvailable(connection);
}
