import { CHANNEL_SEND } from '../../protocol/channels.ts';
import type { Closure } from '../closure.ts';
import type { ClientAuth } from '../cluster/auth.ts';
import type { Connection } from '../cluster/connection.ts';
import { isAvailable, type NodePool } from '../cluster/nodes.ts';
import { type ClientErrorReply, clientErrorReply } from '../error.ts';
import type { ClientSettings } from '../options.ts';
import type { Platform } from '../platform.ts';
import type { Arguments, Result, SubmitOptions } from '../request.ts';
import type { StallReporter } from '../stalls.ts';

/** What channels need from the rest of the client. */
export type ChannelContext = {
  readonly platform: Platform;
  readonly settings: ClientSettings;
  readonly stalls: StallReporter;
  readonly closure: Closure | undefined;
  readonly auth: ClientAuth;
  readonly nodes: NodePool;
  readonly submit: (
    op: string,
    args: Arguments,
    options: SubmitOptions,
    target?: Connection,
  ) => Promise<Result>;
};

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
