import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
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
import { type RunningNode, runNode, withDeprecatedMembers } from './run-node.ts';

/** The delay before the next attempt, after the cluster was unreachable or rejected a request. */
const RETRY_DELAY_MS = 500;
/** The minimum interval between log messages about the progress of a join. */
const LOG_INTERVAL_MS = 5_000;
const REQUEST_OPTIONS = { timeoutMs: 3_000 };
/** An initial member starts anyway if it cannot reach the cluster within this time. */
const INITIAL_MEMBER_WAIT_MS = 5_000;

/** The parameters for joining a node to an existing cluster. */
export type JoinContext = {
  readonly config: Config;
  readonly id: NodeId;
  readonly client: Client;
  /** The endpoints to which `client` connects, for use in messages. */
  readonly endpoints: readonly string[];
  /** The node's own endpoints, or null to take them from the configuration or the cluster. */
  readonly listens: Endpoints | null;
  readonly logger: Logger;
};

/**
 * Runs a node and asks the cluster to add it, unless it is already a member. If the cluster rejects
 * the node permanently, `closed` rejects with the reason. The client is closed when the join ends.
 *
 * @param stopped settles when the caller wants to stop, which also ends the search for the cluster.
 * @returns the node, or null if `stopped` settled before it was started.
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
    const closedAfterJoin = becomeMember(context, node)
      .finally(() => client.close())
      .then(() => node.closed);
    // Settle as soon as the node stops or the join fails.
    return withDeprecatedMembers({ ...node, closed: Promise.race([node.closed, closedAfterJoin]) });
  } finally {
    if (!isJoinInProgress) await client.close();
  }
}

/**
 * Determines how the node enters the cluster, retrying until a member is reachable. It changes
 * nothing, locally or in the cluster. A node that was added earlier starts without contacting a
 * member, because nodes that all restart together must not wait for each other.
 *
 * @throws {ConfigError} if the cluster has a different name, or the node's endpoints are unknown.
 * @throws {IdentityError} if the cluster version is unsupported, the cluster ID differs, or a
 * member has this node ID but a different incarnation.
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
  const clusterStatus = await queryCluster(
    context,
    hasLocalData ? INITIAL_MEMBER_WAIT_MS : Number.POSITIVE_INFINITY,
  );
  if (clusterStatus === null) return { ...INITIAL_MEMBER, listens };
  const {
    cluster,
    clusterVersion = OLDEST_VERSION,
    history: clusterId = null,
    members,
  } = clusterStatus;
  if (cluster !== config.cluster) {
    throw new ConfigError([
      `--join: the cluster at ${endpoints.join(', ')} is named ${JSON.stringify(cluster)}, but ` +
        `this node is configured for ${JSON.stringify(config.cluster)}; ` +
        `pass --cluster ${cluster}, or join a different cluster`,
    ]);
  }
  if (clusterVersion > config.clusterVersion) {
    throw new IdentityError(describeUnsupportedVersion(clusterVersion, config.clusterVersion));
  }
  if (stored && stored.history !== null && clusterId !== null && stored.history !== clusterId) {
    throw new IdentityError(
      `cluster ID mismatch: the data in ${path} predates a re-creation, restore or recovery of ` +
        `the cluster ${JSON.stringify(cluster)}; move the directory aside and restart this node`,
    );
  }
  const member = members.find((node) => node.id === id);
  const memberIncarnation = member?.incarnation ?? null;
  if (memberIncarnation !== null && memberIncarnation !== stored?.incarnation) {
    throw new IdentityError(
      `node ${id} is already a member of the cluster, but its data is not in ${path}. If it runs ` +
        'elsewhere, stop it there or give this node a different ID. If its data is lost, remove ' +
        `the member (raftmq remove ${id}) and restart this node`,
    );
  }
  const ownEndpoints = listens ?? member ?? stored?.listens;
  if (!ownEndpoints) throw unknownNodeError(config, id);
  const { peer, client, events } = ownEndpoints;
  const wasRemoved = (stored?.removed ?? null) !== null;
  const isKnown = member !== undefined || wasRemoved;
  return { listens: { peer, client, events }, isJoining: true, isKnown, wasRemoved };
}

/** Returns the cluster's status and members, or null if no member is reachable in time. */
async function queryCluster({ client, endpoints, logger }: JoinContext, timeoutMs: number) {
  const deadline = performance.now() + timeoutMs;
  const retryLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  for (;;) {
    let reason = 'the contacted node reports no members';
    try {
      const status = await client.status(REQUEST_OPTIONS);
      const { members } = await client.members(REQUEST_OPTIONS);
      if (members.length > 0) return { ...status, members };
    } catch (error) {
      reason = expectRequestError(error).reply.message;
    }
    retryLogger.warn('join.waiting', { endpoints, reason });
    if (performance.now() > deadline) return null;
    await sleep(RETRY_DELAY_MS);
  }
}

/** Returns `error` if it is a failed request, and rethrows anything else. */
function expectRequestError(error: unknown): RaftmqError {
  if (error instanceof RaftmqError && error.code !== 'CLOSED') return error;
  throw error;
}

/**
 * Asks the cluster to add a running node, and logs the progress until it is a voter or has stopped.
 *
 * @throws {IdentityError} if the cluster rejects the node permanently.
 */
export async function becomeMember(context: JoinContext, node: RunningNode): Promise<void> {
  const { id, client, logger } = context;
  const rejectionLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: ['reason'] });
  const progressLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  const isLocalVoter = (): boolean => {
    const status = node.status();
    return status !== null && isVoter(status.configuration, id);
  };
  let hasStopped = false;
  const onStopped = (): void => {
    hasStopped = true;
  };
  node.closed.then(onStopped, onStopped);
  const wasVoter = isLocalVoter();
  let isMember = !node.isJoining;
  let wasAdded = false;
  if (!isMember) logger.info('join.asking', { id });
  while (!hasStopped && !(isMember && isLocalVoter())) {
    try {
      if (!isMember) await addToCluster(context, node);
      isMember = true;
      const status = node.status();
      const isLearner = status?.configuration.learners.includes(id) ?? false;
      if (isLearner && !wasAdded) logger.info('join.added');
      wasAdded ||= isLearner;
      const { commit } = await client.status(REQUEST_OPTIONS);
      if (status && status.last < commit) {
        progressLogger.info('join.behind', { last: status.last, commit });
      }
    } catch (error) {
      const { code, reply } = expectRequestError(error);
      if (code === 'BAD_REQUEST') {
        throw new IdentityError(`cannot join the cluster: ${reply.message}`);
      }
      if (!isMember) rejectionLogger.warn('join.refused', { reason: reply.message });
    }
    await sleep(RETRY_DELAY_MS);
  }
  if (!hasStopped && !wasVoter) logger.info('join.promoted');
}

/**
 * Adds the node to the cluster. If it is already a member under a wrong address, this corrects the
 * address. The handshake cannot do that, since no peer can reach the node and it knows no peers.
 */
async function addToCluster(
  { client, config, id, logger }: JoinContext,
  { endpoints, incarnation }: RunningNode,
) {
  const { members } = await client.members(REQUEST_OPTIONS);
  const member = members.find((node) => node.id === id);
  const self = { id, ...endpoints, incarnation };
  if (member === undefined) {
    const { clusterVersion = OLDEST_VERSION } = await client.status(REQUEST_OPTIONS);
    // Nodes of cluster version 1 reject unknown fields.
    const acceptsVersion = clusterVersion > OLDEST_VERSION;
    await client.addMember(acceptsVersion ? { ...self, version: config.clusterVersion } : self);
  } else if (!isSameEndpoints(member, endpoints)) {
    await client.updateMember(self);
    const [was, is] = [member, endpoints].map(
      (node) => `${node.peer} ${node.client} ${node.events}`,
    );
    logger.warn('join.moved', { was, is });
  }
}
