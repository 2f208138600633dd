import { addAbortListener } from 'node:events';
import { concatWith, defer, EMPTY, firstValueFrom, from, switchMap } from 'rxjs';
import { findSecret } from '../../lib/auth/secret.ts';
import { checkAccess } from '../../lib/server/access/check-access.ts';
import { nodeCredentials } from '../../lib/server/access/node-credentials.ts';
import { checkNotBesideData } from '../../lib/server/startup/beside-data.ts';
import {
  becomeMember,
  type JoinContext,
  type MemberOptions,
  planAutoJoin,
  resolveJoinOptions,
} from '../../lib/server/startup/join.ts';
import { INITIAL_MEMBER, type JoinOptions } from '../../lib/server/startup/join-options.ts';
import { NotMemberError } from '../../lib/util/errors.ts';
import { checkPlatform } from '../../lib/util/platform.ts';
import {
  type InternalOptions,
  internalsOf,
  type RunningNode,
  runNode,
  withInternals,
} from './run-node.ts';

/** Runs a node that may have to join. start.ts has the contract of this public function. */
export async function runMember(given: Options): Promise<RunningNode> {
  checkPlatform();
  const options = { ...given, secret: findSecret(given.secret) };
  checkAccess(options);
  await checkNotBesideData(options);
  return await runCheckedMember(options);
}

type Options = MemberOptions & { readonly internal?: InternalOptions };

/** Runs a node that may have to join, once `checkAccess` and `checkNotBesideData` have passed. */
export async function runCheckedMember(options: Options): Promise<RunningNode> {
  const node = await enterCluster(options, false);
  return options.autoJoin ? joinIfRejected(options, node) : node;
}

async function enterCluster(options: Options, mustJoin: boolean): Promise<RunningNode> {
  const { listens = null, signal } = options;
  signal?.throwIfAborted();
  const endpoints = options.autoJoin ? await planAutoJoin(options) : options.join;
  if (!endpoints) return await runUnlessAborted(options, { ...INITIAL_MEMBER, listens });
  // Most nodes never join, so they do not pay for loading the client library.
  const { connect } = await import('../../lib/client/client.ts');
  const client = connect({ endpoints, ...nodeCredentials(options) });
  const progress = { addedAt: Number.POSITIVE_INFINITY };
  const onClusterAbsent = options.internal?.onClusterAbsent;
  const context = { ...options, client, endpoints, mustJoin, progress, onClusterAbsent };
  // Closing the client fails its pending request, which ends the search for the cluster.
  using _listener = signal && addAbortListener(signal, () => void client.close());
  try {
    const joinOptions = await resolveJoinOptions(context);
    if (!joinOptions.isJoining) await client.close();
    const joinProgress = joinOptions.isJoining ? progress : undefined;
    const internal = { ...options.internal, joinProgress };
    const node = await runUnlessAborted({ ...options, internal }, joinOptions);
    return joinOptions.isJoining ? joinInBackground(context, node) : node;
  } catch (error) {
    await client.close();
    signal?.throwIfAborted();
    throw error;
  }
}

/** Starts the node. Recovery cannot be interrupted, so an aborted node is stopped afterward. */
async function runUnlessAborted(options: Options, joinOptions: JoinOptions): Promise<RunningNode> {
  const { config, id, logger, openStateMachine, http, secret, signal } = options;
  signal?.throwIfAborted();
  const node = await runNode(
    config,
    id,
    logger,
    openStateMachine,
    { ...joinOptions, http },
    { ...options.internal, secret },
  );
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
  const joined = firstValueFrom(node.status$, { defaultValue: null })
    .then(() => becomeMember(context, node))
    .catch(async (error: unknown) => {
      // A request fails when the client is closed, which is not the reason why the node stopped.
      if (hasStopped) return;
      await node.stop();
      throw error;
    })
    .finally(() => context.client.close());
  const closed = Promise.all([nodeClosed, joined]).then(() => {});
  const stop = (): Promise<void> => Promise.all([node.stop(), closed]).then(() => {});
  return { ...node, closed, stop };
}

/**
 * Lets nodes start in any order. A new node that found no cluster waits to bootstrap one. If the
 * cluster then turns out to exist without it, the node starts again and joins.
 */
function joinIfRejected(options: Options, first: RunningNode): RunningNode {
  const stopping = new AbortController();
  const { signal } = stopping;
  let current = first;
  const restart = async (error: unknown): Promise<RunningNode | null> => {
    if (!(error instanceof NotMemberError)) throw error;
    try {
      // The first node has closed the private link.
      const internal = { ...options.internal, link: undefined };
      current = await enterCluster({ ...options, signal, internal }, true);
      // `stop` may have been called just before the assignment.
      if (signal.aborted) await current.stop();
      return current;
    } catch (reason) {
      if (reason === signal.reason) return null;
      throw reason;
    }
  };
  const second = first.closed.then(() => null, restart);
  const closed = second.then((node) => node?.closed);
  const laterStatus$ = from(second.catch(() => null)).pipe(switchMap((it) => it?.status$ ?? EMPTY));
  const node: RunningNode = {
    ...first,
    closed,
    status: () => current.status(),
    status$: defer(() =>
      current === first ? first.status$.pipe(concatWith(laterStatus$)) : current.status$,
    ),
    machineVersions: () => current.machineVersions(),
    stop: () => {
      stopping.abort();
      current.stop().catch(() => {}); // `closed` reports the error.
      return closed;
    },
  };
  return withInternals(node, () => internalsOf(current));
}
