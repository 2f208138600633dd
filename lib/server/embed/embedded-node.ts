import { setTimeout as sleep } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import type { Client, ClientOptions } from '../../client/client.ts';
import { RaftmqError } from '../../client/error.ts';
import { replaceHost, withoutBrackets } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';
import type { MemberOptions } from '../peers/join.ts';
import { nodeCredentials } from '../startup/node-credentials.ts';
import { removeSelf } from './leave.ts';
import type { NodeControl } from './node-control.ts';

/** A node that belongs to this application. Stop it, or declare it with `await using`. */
export type EmbeddedNode = {
  /** The node's ID, also if the options left it out. */
  readonly id: number;
  /** A client of this node. It is closed when the node stops. */
  readonly client: Client;
  /**
   * Resolves once the node has applied everything that was committed when it started, which needs a
   * majority. Rejects if the node stops first.
   */
  readonly ready: Promise<void>;
  /** Resolves once the node has stopped or was removed. Rejects with the cause if it fails. */
  readonly closed: Promise<void>;
  /** Stops the node. It remains a member, and a leader first transfers leadership. */
  stop(): Promise<void>;
  /** Removes the node from the cluster permanently, and stops it. */
  leave(): Promise<void>;
  /** Stops the node. */
  [Symbol.asyncDispose](): Promise<void>;
};

/** Stopping waits this long for the replies to the pending calls of the node's client. */
const STOP_WAIT_MS = 1000;
const SYNC_RETRY_MS = 50;
const SYNC_WARN_AFTER_MS = 4000;
const SYNC_WARN_EVERY_MS = 30_000;

type Hooks = {
  /** Called when the node begins to stop, or has stopped by itself. */
  readonly onStopping?: () => void;
  /** Awaited after the node has caught up, before it counts as ready. */
  readonly afterSync?: (client: Client) => Promise<unknown>;
  /** Called after the node has stopped without an error. It may throw one. */
  readonly onStopped?: () => void;
};

/** Adds a client to a node, and ties their lifetimes together. */
export async function embedNode(
  { id, config, logger }: Pick<MemberOptions, 'id' | 'config' | 'logger'>,
  starting: Promise<NodeControl>,
  { onStopping, afterSync, onStopped }: Hooks = {},
): Promise<EmbeddedNode> {
  const { node, client } = await connectTo(starting, config);
  let isClosed = false;
  const closed = node.closed.then(onStopped).finally(() => {
    isClosed = true;
    onStopping?.();
    return client.close();
  });
  const ready = catchUp(client, logger)
    .then(() => afterSync?.(client))
    .then(
      () => {},
      // If the node has failed, its error is the cause.
      (error: unknown) => closed.then(() => Promise.reject(error)),
    );
  ready.catch(() => {}); // An application need not wait for it.
  const shutDown = async (hasLeft: boolean): Promise<void> => {
    onStopping?.();
    await client.close({ waitMs: STOP_WAIT_MS });
    await Promise.all([node.stop({ isRemoved: hasLeft && !isClosed }), closed]);
  };
  let removal: Promise<void> | null = null;
  const leave = async (): Promise<void> => {
    // Concurrent calls share one removal. After a failure, the next call starts a new one.
    removal ??= removeSelf(id, node, client).catch((error: unknown) => {
      removal = null;
      throw error;
    });
    await removal;
    await Promise.race([closed, sleep(STOP_WAIT_MS, undefined, { ref: false })]);
    // The leader's notice may not have arrived, but the next start must know of the removal.
    await shutDown(true);
  };
  const stop = (): Promise<void> => shutDown(false);
  return { id, client, ready, closed, stop, leave, [Symbol.asyncDispose]: stop };
}

/** Loads the client library while the node starts. If that fails, it stops the node. */
async function connectTo(
  starting: Promise<NodeControl>,
  config: Config,
): Promise<{ node: NodeControl; client: Client }> {
  const loading = import('../../client/client.ts');
  loading.catch(() => {}); // It is awaited below.
  const node = await starting;
  node.closed.catch(() => {}); // The embedded node reports it, once that exists.
  try {
    const { connect } = await loading;
    return { node, client: connect(createClientOptions(config, node.clientEndpoint)) };
  } catch (error) {
    await node.stop({ isRemoved: false });
    throw error;
  }
}

/** Resolves once the node has applied every entry that was committed before the call. */
async function catchUp(client: Client, logger: Logger): Promise<void> {
  const startedAt = performance.now();
  let warnAfterMs = SYNC_WARN_AFTER_MS;
  for (;;) {
    try {
      await client.request('snapshot', { backup: 'sync' }, { builtIn: true });
      return;
    } catch (error) {
      if (!(error instanceof RaftmqError) || error.code === 'CLOSED') throw error;
      const ms = Math.round(performance.now() - startedAt);
      // A node without a leader logs what it waits for, in more detail than its client knows.
      if (error.code !== 'NO_LEADER' && ms >= warnAfterMs) {
        logger.warn('ready.waiting', { ms, reason: error.reply.message });
        warnAfterMs = ms + SYNC_WARN_EVERY_MS;
      }
    }
    await sleep(SYNC_RETRY_MS);
  }
}

/** Calls go through this node, which forwards commands to the leader and serves queries itself. */
function createClientOptions({ access, listen }: Config, endpoint: string): ClientOptions {
  // Behind NAT, the advertised address may not be reachable from this host.
  const host = withoutBrackets(listen.host);
  return {
    endpoints: [replaceHost(endpoint, LOOPBACK_BY_WILDCARD.get(host) ?? host)],
    follow: false,
    ...nodeCredentials(access),
  };
}

const LOOPBACK_BY_WILDCARD: ReadonlyMap<string, string> = new Map([
  ['*', '127.0.0.1'],
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
]);
