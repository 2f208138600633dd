import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Config } from '../config/schema.ts';
import { type Client, RaftmqError } from '../lib/client/client.ts';
import { OLDEST_VERSION } from '../lib/raft/membership/cluster-version.ts';
import { isVoter } from '../lib/raft/membership/quorum.ts';
import type { NodeId } from '../lib/raft/types.ts';
import type { Endpoints } from '../lib/server/context.ts';
import { isSameEndpoints } from '../lib/server/peers/address-book.ts';
import { describeUnsupportedVersion } from '../lib/server/peers/exit-messages.ts';
import {
  INITIAL_MEMBER,
  type JoinOptions,
  unknownNodeError,
} from '../lib/server/peers/join-options.ts';
import { readIdentity } from '../lib/storage/data-dir/data-directory.ts';
import { ConfigError, IdentityError } from '../lib/util/errors.ts';
import { type Logger, rateLimited } from '../lib/util/logger.ts';
import { type RunningNode, runNode } from './run-node.ts';

/** How long to wait before a cluster is asked again that could not be reached, or did not agree. */
const RETRY_DELAY_MS = 500;
/** How often it is told that nothing has come of it yet, or how far behind the node is. */
const LOG_INTERVAL_MS = 5_000;
const REQUEST_OPTIONS = { timeoutMs: 3_000 };
/** A node that its cluster began with starts without it after so long. */
const INITIAL_MEMBER_WAIT_MS = 5_000;

/** A node that is to be added to a cluster that is there. */
export type JoinContext = {
  readonly config: Config;
  readonly id: NodeId;
  readonly client: Client;
  /** Where the client connects, for messages. */
  readonly endpoints: readonly string[];
  /** Where the node listens, if that was said; else the configuration or the cluster says so. */
  readonly listens: Endpoints | null;
  readonly logger: Logger;
};

/**
 * Runs a node that asks to be added to a cluster, unless it is a member. It ends with the reason if the cluster never
 * will add it. The client is closed once there is nothing more to ask.
 *
 * @param stopped settles when somebody wants it to stop, even while it looks for the cluster.
 * @returns null if it was told to stop before there was a node.
 */
export async function runJoiningNode(
  context: JoinContext,
  stopped: Promise<unknown>,
): Promise<RunningNode | null> {
  const { config, id, logger, client } = context;
  let isJoinInProgress = false;
  try {
    const joinOptions = await Promise.race([resolveJoinOptions(context), stopped.then(() => null)]);
    if (joinOptions === null) return null;
    const node = await runNode(config, id, logger, undefined, joinOptions);
    if (!joinOptions.isJoining) return node;
    isJoinInProgress = true;
    const failed = becomeMember(context, node)
      .finally(() => client.close())
      .then(() => node.ended);
    // whichever comes first: the end of the node, or that it cannot become a member
    return { ...node, ended: Promise.race([node.ended, failed]) };
  } finally {
    if (!isJoinInProgress) await client.close();
  }
}

/**
 * Looks for the place of the node in the cluster, for as long as it takes to reach one of its
 * members. Changes nothing, here or there. A node that has been added before needs nobody to start:
 * if all nodes of a cluster start at once, none of them may wait for the others.
 *
 * @throws {ConfigError} if it is another cluster, or nothing says where the node listens.
 * @throws {IdentityError} if the cluster has a member of that id whose data is not what is here.
 */
async function resolveJoinOptions(context: JoinContext): Promise<JoinOptions> {
  const { config, id, endpoints } = context;
  const path = join(config.data, `${id}`);
  const stored = await readIdentity(path);
  const hasLocalData = stored !== null && stored.removed === null;
  const listens = context.listens ?? config.nodes.find((node) => node.id === id) ?? null;
  if (hasLocalData && stored.members.length === 0) {
    return { listens, isJoining: true, isKnown: true, wasRemoved: false };
  }
  const found = await queryCluster(
    context,
    hasLocalData ? INITIAL_MEMBER_WAIT_MS : Number.POSITIVE_INFINITY,
  );
  if (found === null) return { ...INITIAL_MEMBER, listens };
  const { cluster, clusterVersion = OLDEST_VERSION, history = null, members } = found;
  if (cluster !== config.cluster) {
    throw new ConfigError([
      `--join: the cluster at ${endpoints.join(', ')} is called ${JSON.stringify(cluster)}, and this node is configured for ${JSON.stringify(config.cluster)}: give it --cluster ${cluster}, or join another`,
    ]);
  }
  if (clusterVersion > config.clusterVersion) {
    throw new IdentityError(describeUnsupportedVersion(clusterVersion, config.clusterVersion));
  }
  if (stored && stored.history !== null && history !== null && stored.history !== history) {
    throw new IdentityError(
      `${path} holds data of another history of the cluster ${JSON.stringify(cluster)}, from before it was founded anew, restored or recovered: move the directory away, and start this again`,
    );
  }
  const member = members.find((node) => node.id === id);
  const pinned = member?.incarnation ?? null;
  if (pinned !== null && pinned !== stored?.incarnation) {
    throw new IdentityError(
      `node ${id} is a member of the cluster already, and its data is not in ${path}: if it runs elsewhere, give this one another id or stop it there; if that data is lost, remove ${id} first (raftmq remove ${id}), and start this again`,
    );
  }
  const ownEndpoints = listens ?? member ?? stored?.listens;
  if (!ownEndpoints) throw unknownNodeError(config, id);
  const { peer, client, events } = ownEndpoints;
  const wasRemoved = (stored?.removed ?? null) !== null;
  const isKnown = member !== undefined || wasRemoved;
  return { listens: { peer, client, events }, isJoining: true, isKnown, wasRemoved };
}

/** What the cluster says of itself; null if nobody could be reached in that time. */
async function queryCluster({ client, endpoints, logger }: JoinContext, timeoutMs: number) {
  const deadline = performance.now() + timeoutMs;
  const retryLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  for (;;) {
    let reason = 'it has no members';
    try {
      const status = await client.status(REQUEST_OPTIONS);
      const { members } = await client.members(REQUEST_OPTIONS);
      if (members.length > 0) return { ...status, members };
    } catch (error) {
      reason = expectRequestError(error).reply.message;
    }
    retryLogger.warn('join.waiting', { endpoints, reason });
    if (performance.now() > deadline) return null;
    await pause(RETRY_DELAY_MS);
  }
}

/** Why the cluster did not do what it was asked. @throws anything else. */
function expectRequestError(error: unknown): RaftmqError {
  if (error instanceof RaftmqError && error.code !== 'CLOSED') return error;
  throw error;
}

/**
 * Asks the cluster to add the node that runs, until it has or the node ends, and tells how the node
 * gets on until it votes.
 *
 * @throws {IdentityError} if the cluster will never add it as it is.
 */
export async function becomeMember(context: JoinContext, node: RunningNode): Promise<void> {
  const { id, client, logger } = context;
  const rejectionLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: ['reason'] });
  const progressLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  const isLocalVoter = (): boolean => {
    const view = node.view();
    return view !== null && isVoter(view.configuration, id);
  };
  let hasStopped = false;
  const onStopped = (): void => {
    hasStopped = true;
  };
  node.ended.then(onStopped, onStopped);
  const wasVoter = isLocalVoter();
  let isKnown = !node.isJoining;
  let wasAdded = false;
  if (!isKnown) logger.info('join.asking', { id });
  while (!hasStopped && !(isKnown && isLocalVoter())) {
    try {
      if (!isKnown) await addToCluster(context, node);
      isKnown = true;
      const view = node.view();
      const isLearner = view?.configuration.learners.includes(id) ?? false;
      if (isLearner && !wasAdded) logger.info('join.added');
      wasAdded ||= isLearner;
      const { commit } = await client.status(REQUEST_OPTIONS);
      if (view && view.last < commit)
        progressLogger.info('join.behind', { last: view.last, commit });
    } catch (error) {
      const { code, reply } = expectRequestError(error);
      if (code === 'BAD_REQUEST') throw new IdentityError(`cannot be added: ${reply.message}`);
      if (!isKnown) rejectionLogger.warn('join.refused', { reason: reply.message });
    }
    await pause(RETRY_DELAY_MS);
  }
  if (!hasStopped && !wasVoter) logger.info('join.promoted');
}

/**
 * Has the cluster add the node. If it has it already, but not where it is, that is corrected: nobody reaches it
 * there, and it knows nobody whom it could tell.
 */
async function addToCluster(
  { client, config, id, logger }: JoinContext,
  { listens, incarnation }: RunningNode,
) {
  const { members } = await client.members(REQUEST_OPTIONS);
  const member = members.find((node) => node.id === id);
  const self = { id, ...listens, incarnation };
  if (member === undefined) {
    const { clusterVersion = OLDEST_VERSION } = await client.status(REQUEST_OPTIONS);
    // programs of the first version take no field more
    const acceptsVersion = clusterVersion > OLDEST_VERSION;
    await client.addMember(acceptsVersion ? { ...self, version: config.clusterVersion } : self);
  } else if (!isSameEndpoints(member, listens)) {
    await client.updateMember(self);
    const [was, is] = [member, listens].map((node) => `${node.peer} ${node.client} ${node.events}`);
    logger.warn('join.moved', { was, is });
  }
}
