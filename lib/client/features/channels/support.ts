import { CHANNEL_SEND } from '../../../protocol/channels.ts';
import { type ClientErrorReply, clientErrorReply } from '../../common/error.ts';
import type { Connection } from '../../connections/connection.ts';
import { isAvailable } from '../../connections/node-choice.ts';

/** A new client needs a moment to find all members, one of which may serve channels. */
export const DISCOVERY_MS = 1000;

export const UNSUPPORTED: ClientErrorReply = clientErrorReply(
  'UNKNOWN_OP',
  `no reachable node serves channels; a custom state machine must leave the operation ${CHANNEL_SEND} to the node`,
);

export function canPublish(connection: Connection): boolean {
  return connection.hasChannels && isAvailable(connection);
}
