import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { firstValueFrom } from 'rxjs';
import type { Config } from '../../config/schema.ts';
import type { Client } from '../../lib/client/client.ts';
import { RaftmqError } from '../../lib/client/error.ts';
import { removeSelf } from '../../lib/server/embed/leave.ts';
import { type ReplicateOptions, resolveOptions } from '../../lib/server/embed/options.ts';
import { throwReworded } from '../../lib/server/embed/wording.ts';
import type { MemberOptions } from '../../lib/server/peers/join.ts';
import { nodeCredentials } from '../../lib/server/startup/node-credentials.ts';
import { readIdentity } from '../../lib/storage/data-dir/data-directory.ts';
import { StorageError } from '../../lib/util/errors.ts';
import { runMember } from '../run-member.ts';
import { internalsOf, type RunningNode } from '../run-node.ts';
import type { EmbeddedNode } from './types.ts';

/** Stopping waits this long for the replies to the pending calls of the node's client. */
const STOP_WAIT_MS = 1000;
const SYNC_RETRY_MS = 50;

/**
 * Starts a node of the key-value database in this process. It resolves once the node is running,
 * without waiting for a leader, so the nodes of a cluster can be started one after another.
 *
 * @throws {ConfigError} if an option is invalid.
 * @throws {StorageError} if the data directory belongs to another node or machine, or is damaged.
 * @throws {TransportError} if a port cannot be bound.
 */
export async function startNode(options: ReplicateOptions): Promise<EmbeddedNode> {
  const resolved = resolveOptions(null, options);
  return await embedNode(resolved, await runEmbedded(resolved));
}

/** Runs a node, unless it has left: a supervisor's restart must not undo the removal. */
export async function runEmbedded(options: MemberOptions): Promise<RunningNode> {
  const { config, id } = options;
  const path = join(config.data, `${id}`);
  const stored = options.join ? await readIdentity(path) : null;
  if (stored !== null && stored.removed !== null) {
    throw new StorageError(
      'REMOVED',
      `${path} belongs to node ${id}, which was removed from its cluster (entry ${stored.removed}); ` +
        'to add it again as a new member, delete that directory',
    );
  }
  const node = await runMember(options).catch(throwReworded);
  // `closed` is reported by the embedded node, which does not exist yet.
  node.closed.catch(() => {});
  return node;
}

type Hooks = {
  /** Called when the node begins to stop, or has stopped by itself. */
  readonly onStopping?: () => void;
  /** Awaited after the node has caught up, before it counts as ready. */
  readonly afterSync?: () => Promise<unknown>;
  /** Called after the node has stopped without an error. It may throw one. */
  readonly onStopped?: () => void;
};

/** Adds a client to a running node, and ties their lifetimes together. */
export async function embedNode(
  { id, config }: Pick<MemberOptions, 'id' | 'config'>,
  node: RunningNode,
  { onStopping, afterSync, onStopped }: Hooks = {},
): Promise<EmbeddedNode> {
  await firstValueFrom(node.status$, { defaultValue: null });
  // Programs that embed no node do not pay for loading the client library.
  const { connect } = await import('../../lib/client/client.ts');
  const client = connect(createClientOptions(config, node));
  let isClosed = false;
  const closed = node.closed.then(onStopped, throwReworded).finally(() => {
    isClosed = true;
    onStopping?.();
    return client.close();
  });
  const ready = catchUp(client)
    .then(afterSync)
    .then(
      () => {},
      // If the node has failed, its error is the cause.
      (error: unknown) => closed.then(() => Promise.reject(error)),
    );
  ready.catch(() => {}); // An application need not wait for it.
  const stop = async (): Promise<void> => {
    onStopping?.();
    await client.close({ waitMs: STOP_WAIT_MS });
    await Promise.all([node.stop().catch(throwReworded), closed]);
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
    const removed = node.status()?.configurationIndex ?? 0;
    if (!isClosed) await internalsOf(node).context.persistIdentity({ removed });
    await stop();
  };
  return { id, client, ready, closed, stop, leave };
}

/** Resolves once the node has applied every entry that was committed before the call. */
async function catchUp(client: Client): Promise<void> {
  for (;;) {
    try {
      await client.request('snapshot', { backup: 'sync' }, { builtIn: true });
      return;
    } catch (error) {
      if (!(error instanceof RaftmqError) || error.code === 'CLOSED') throw error;
    }
    await sleep(SYNC_RETRY_MS);
  }
}

/** Calls go through this node, which forwards commands to the leader and serves queries itself. */
function createClientOptions({ access, listen }: Config, { endpoints }: RunningNode) {
  // Behind NAT, the advertised address may not be reachable from this host.
  const host = LOOPBACK_BY_WILDCARD.get(listen.host) ?? listen.host;
  const port = endpoints.client.slice(endpoints.client.lastIndexOf(':'));
  const bracketed = host.includes(':') && !host.startsWith('[') ? `[${host}]` : host;
  return {
    endpoints: [host === '' ? endpoints.client : `tcp://${bracketed}${port}`],
    follow: false,
    ...nodeCredentials(access),
  };
}

const LOOPBACK_BY_WILDCARD: ReadonlyMap<string, string> = new Map([
  ['*', '127.0.0.1'],
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
  ['[::]', '::1'],
]);
