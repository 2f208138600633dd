import {
  becomeMember,
  type JoinContext,
  type MemberOptions,
  planAutoJoin,
  resolveJoinOptions,
} from '../lib/server/peers/join.ts';
import { INITIAL_MEMBER, type JoinOptions } from '../lib/server/peers/join-options.ts';
import { nodeCredentials } from '../lib/server/startup/node-credentials.ts';
import { type RunningNode, runNode, withDeprecatedMembers } from './run-node.ts';

/**
 * Runs a node. With `join`, it first waits until a member is reachable, and then asks the cluster
 * in the background to add the node, unless it is already a member. If the cluster rejects the node
 * permanently, the node stops and `closed` rejects with the reason.
 *
 * @throws the reason of `signal` if it aborts, and otherwise the errors of `runNode`. Nothing stays
 * open after an error.
 */
export async function runMember(options: MemberOptions): Promise<RunningNode> {
  const { config, listens = null, signal } = options;
  signal?.throwIfAborted();
  const endpoints = options.autoJoin ? await planAutoJoin(options) : options.join;
  if (!endpoints) return await startNode(options, { ...INITIAL_MEMBER, listens });
  // Most nodes never join, so they do not pay for loading the client library.
  const { connect } = await import('../lib/client/client.ts');
  const client = connect({ endpoints, ...nodeCredentials(config.access) });
  const context = { ...options, client, endpoints };
  // Closing the client fails its pending request, which ends the search for the cluster.
  const onAbort = (): void => void client.close();
  signal?.addEventListener('abort', onAbort);
  try {
    const joinOptions = await resolveJoinOptions(context);
    if (!joinOptions.isJoining) await client.close();
    const node = await startNode(options, joinOptions);
    return joinOptions.isJoining ? joinInBackground(context, node) : node;
  } catch (error) {
    await client.close();
    signal?.throwIfAborted();
    throw error;
  } finally {
    signal?.removeEventListener('abort', onAbort);
  }
}

/** Starts the node. Recovery cannot be interrupted, so an aborted node is stopped afterward. */
async function startNode(options: MemberOptions, joinOptions: JoinOptions): Promise<RunningNode> {
  const { config, id, logger, openStateMachine, http, signal } = options;
  signal?.throwIfAborted();
  const node = await runNode(config, id, logger, openStateMachine, { ...joinOptions, http });
  if (signal?.aborted) await node.stop();
  signal?.throwIfAborted();
  return node;
}

/** Returns the node with a `closed` that also covers the join and its client. */
function joinInBackground(context: JoinContext, node: RunningNode): RunningNode {
  let hasStopped = false;
  const nodeClosed = node.closed.finally(() => {
    hasStopped = true;
    return context.client.close();
  });
  const joined = becomeMember(context, node)
    .catch(async (error: unknown) => {
      // A request fails when the client is closed, which is not the reason why the node stopped.
      if (hasStopped) return;
      await node.stop();
      throw error;
    })
    .finally(() => context.client.close());
  const closed = Promise.all([nodeClosed, joined]).then(() => {});
  const stop = (): Promise<void> => Promise.all([node.stop(), closed]).then(() => {});
  return withDeprecatedMembers({ ...node, closed, stop });
}
