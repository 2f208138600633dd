import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Config } from '../../../config/schema.ts';
import type { Client } from '../../client/client.ts';
import { clientErrorReply, RaftmqError } from '../../client/common/error.ts';
import { OLDEST_VERSION, supportedVersion } from '../../raft/membership/cluster-version.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import { readIdentity } from '../../storage/data-dir/data-directory.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { IdentityError, UnsupportedVersionError } from '../../util/errors.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { Endpoints, JoinProgress } from '../context.ts';
import { isAdditionCommitted, isSameEndpoints, matchesIncarnation } from '../peers/address-book.ts';
import { describeUnsupportedVersion } from '../peers/exit-messages.ts';
import { INITIAL_MEMBER, type JoinOptions, unknownNodeError } from './join-options.ts';
import type { OpenStateMachine } from './open-state-machine.ts';

/** The delay before the next attempt, after the cluster was unreachable or rejected a request. */
const RETRY_DELAY_MS = 500;
/** The minimum interval between log messages about the progress of a join. */
const LOG_INTERVAL_MS = 5_000;
const REQUEST_OPTIONS = { timeoutMs: 3_000 };
/** An initial member starts anyway if it cannot reach the cluster within this time. */
const INITIAL_MEMBER_WAIT_MS = 5_000;
const SECRET_REQUIRED =
  'the secret is missing: the cluster requires one; give this node the RAFTMQ_SECRET or access.keys of the others';

/** The parameters of `runMember`. */
export type MemberOptions = {
  readonly config: Config;
  readonly id: NodeId;
  readonly logger: Logger;
  /** The cluster's secret, as for `startNode`. If omitted, it is the variable `RAFTMQ_SECRET`. */
  readonly secret?: string | undefined;
  /** A custom state machine, as for `runNode`. If omitted, the node runs the database. */
  readonly openStateMachine?: OpenStateMachine | URL | null;
  /** The node's own endpoints. If omitted, they come from the configuration or the cluster. */
  readonly listens?: Endpoints | null;
  /** The address of the node's HTTP server. If omitted, it comes from the configuration. */
  readonly http?: string | undefined;
  /** The client endpoints of members of the cluster to join. If omitted, nothing is joined. */
  readonly join?: readonly string[] | null;
  /**
   * Lets every node start with the same options. A node in `config.nodes` bootstraps the cluster
   * unless it finds one, and any other node joins. `join` defaults to the other configured nodes.
   * A removed node is not added again, because a supervisor's restart would undo the removal.
   */
  readonly autoJoin?: boolean;
  /** Cancels the start. It has no effect once the node is returned; use `stop` then. */
  readonly signal?: AbortSignal | undefined;
};

/** What a join needs to know about the running node. */
type JoiningNode = {
  readonly closed: Promise<void>;
  readonly isJoining: boolean;
  readonly endpoints: Endpoints;
  readonly incarnation: number;
  status(): RaftStatus | null;
};

/** The parameters of a join that is in progress. */
export type JoinContext = MemberOptions & {
  readonly client: Client;
  /** The endpoints to which `client` connects, for use in messages. */
  readonly endpoints: readonly string[];
  /** True if the cluster is known to exist without this node, which therefore must not bootstrap. */
  readonly mustJoin: boolean;
  /** `becomeMember` updates this for the node's exit policy. */
  readonly progress: JoinProgress;
  /** Called when the first attempt of a search without a time limit has found no cluster. */
  readonly onClusterAbsent?: (() => void) | undefined;
};

/**
 * Returns the endpoints at which to look for the cluster, or null if the node starts by itself.
 *
 * @throws {ConfigError} unless `bootstrap` is `all`.
 * @throws {IdentityError} if the node was removed.
 */
export async function planAutoJoin(options: MemberOptions): Promise<readonly string[] | null> {
  const { config, id } = options;
  if (config.bootstrap !== 'all') {
    throwConfigError(
      `cannot join automatically: bootstrap is ${config.bootstrap}, so nodes that lose their data could create a second cluster; set bootstrap to all`,
    );
  }
  const path = join(config.data, `${id}`);
  const stored = await readIdentity(path);
  if (stored !== null && stored.removed !== null) {
    throw new IdentityError(
      `node ${id} was removed from the cluster, and an automatic join does not add it again; to add it as a new member, delete ${path} and restart the node`,
    );
  }
  // A cluster ID proves that this initial member has been part of a running cluster. A restored
  // one must not look for a cluster either, because it might find a node of the old one.
  const hasCluster = stored !== null && (stored.history !== null || stored.origin !== null);
  if (hasCluster && stored.members.length > 0) return null;
  const others = config.nodes.filter((node) => node.id !== id).map(({ client }) => client);
  return options.join ?? (others.length > 0 ? others : null);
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
export async function resolveJoinOptions(context: JoinContext): Promise<JoinOptions> {
  const { config, id, endpoints } = context;
  const path = join(config.data, `${id}`);
  const stored = await readIdentity(path);
  const hasLocalData = stored !== null && stored.removed === null;
  const listens = context.listens ?? config.nodes.find((node) => node.id === id) ?? null;
  if (hasLocalData && stored.members.length === 0) {
    return { listens, isJoining: true, isKnown: true, wasRemoved: false };
  }
  const clusterStatus = await findCluster(context, hasLocalData);
  if (clusterStatus === null) return { ...INITIAL_MEMBER, listens };
  const {
    cluster,
    clusterVersion = OLDEST_VERSION,
    history: clusterId = null,
    members,
  } = clusterStatus;
  if (cluster !== config.cluster) {
    throwConfigError(
      `cannot join: the cluster at ${endpoints.join(', ')} is named ${JSON.stringify(cluster)}, but this node is configured for ${JSON.stringify(config.cluster)}; change the "cluster" setting, or join a different cluster`,
    );
  }
  if (clusterVersion > supportedVersion(config)) {
    throw new UnsupportedVersionError(
      describeUnsupportedVersion(clusterVersion, supportedVersion(config)),
    );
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
      `node ${id} is already a member of the cluster, but its data is not in ${path}. If it runs elsewhere, stop it there or give this node a different ID. If its data is lost, remove the member (raftmq remove ${id}) and restart this node`,
    );
  }
  const ownEndpoints = listens ?? member ?? stored?.listens;
  if (!ownEndpoints) throw unknownNodeError(config, id);
  const { peer, client, events } = ownEndpoints;
  const wasRemoved = (stored?.removed ?? null) !== null;
  const isKnown = member !== undefined || wasRemoved;
  return { listens: { peer, client, events }, isJoining: true, isKnown, wasRemoved };
}

/** Returns the cluster to join, or null if the node must start as an initial member. */
async function findCluster(context: JoinContext, hasLocalData: boolean) {
  const { config, id, autoJoin, mustJoin } = context;
  if (mustJoin) return await queryCluster(context, Infinity);
  if (!autoJoin || !config.nodes.some((node) => node.id === id)) {
    return await queryCluster(context, hasLocalData ? INITIAL_MEMBER_WAIT_MS : Infinity);
  }
  // One attempt is enough. If it misses a cluster, that cluster rejects the node in the handshake,
  // and the node then starts again with `mustJoin`.
  return await queryCluster(context, 0);
}

/** Returns the cluster's status and members, or null if no member is reachable in time. */
async function queryCluster(context: JoinContext, timeoutMs: number) {
  const { client, endpoints, logger, signal, autoJoin } = context;
  const deadline = performance.now() + timeoutMs;
  const retryLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  for (let isFirst = true; ; isFirst = false) {
    let reason = 'the contacted node reports no members';
    try {
      const status = await client.status(REQUEST_OPTIONS);
      const { members } = await client.members(REQUEST_OPTIONS);
      if (autoJoin && status.last === 0) reason = `node ${status.node} is not in a cluster yet`;
      else if (members.length > 0) return { ...status, members };
    } catch (error) {
      const { code, reply } = expectRequestError(error);
      // The client's own advice includes client keys, which a node cannot use.
      const hasNone = context.secret === undefined && context.config.access.keys === '';
      reason = code === 'UNAUTHORIZED' && hasNone ? SECRET_REQUIRED : reply.message;
    }
    if (timeoutMs > 0) retryLogger.warn('join.waiting', { endpoints, reason });
    if (performance.now() >= deadline) return null;
    if (isFirst && timeoutMs === Infinity) context.onClusterAbsent?.();
    await sleep(RETRY_DELAY_MS, undefined, { signal });
  }
}

/** Returns `error` if it is a failed request, and rethrows anything else. */
function expectRequestError(error: unknown): RaftmqError {
  if (error instanceof RaftmqError && error.code !== 'CLOSED') return error;
  throw error;
}

/**
 * Asks the cluster to add a running node, and logs the progress until it is a voter or has stopped.
 * Call it after the node's first turn.
 *
 * @throws {IdentityError} if the cluster rejects the node permanently.
 */
export async function becomeMember(context: JoinContext, node: JoiningNode): Promise<void> {
  const { id, client, logger, progress } = context;
  const rejectionLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: ['reason'] });
  const progressLogger = rateLimited(logger, { intervalMs: LOG_INTERVAL_MS, by: [] });
  // The log may hold older configurations in which a previous node with this ID was a voter.
  const isLocalVoter = (): boolean => {
    const status = node.status();
    return status !== null && status.last >= progress.addedAt && isVoter(status.configuration, id);
  };
  const stopped = new AbortController();
  const { signal } = stopped;
  const onStopped = (): void => stopped.abort();
  node.closed.then(onStopped, onStopped);
  const first = node.status();
  // A restarted node need not ask again once its addition is committed. If a later leader has discarded
  // the entry that added it, that leader never contacts the node, so the entry stays in its log.
  let isMember =
    first !== null && !node.isJoining && isAdditionCommitted(first, id, node.incarnation);
  if (isMember) progress.addedAt = 0;
  const wasVoter = isLocalVoter();
  let wasAdded = false;
  if (!isMember) logger.info('join.asking', { id });
  while (!signal.aborted && !isLocalVoter()) {
    try {
      if (!isMember) progress.addedAt = await addToCluster(context, node);
      isMember = true;
      const status = node.status();
      const isLearner =
        status !== null &&
        status.last >= progress.addedAt &&
        status.configuration.learners.includes(id);
      const isPermanent = !status?.configuration.promoting.includes(id);
      if (isLearner && !wasAdded) logger.info('join.added', { isPermanent });
      wasAdded ||= isLearner;
      const remote = await client.status(REQUEST_OPTIONS);
      if (status && status.last < remote.commit) {
        progressLogger.info('join.behind', { last: status.last, commit: remote.commit });
      }
    } catch (error) {
      const { code, reply } = expectRequestError(error);
      if (code === 'BAD_REQUEST') {
        throw new IdentityError(`cannot join the cluster: ${reply.message}`);
      }
      if (!isMember) rejectionLogger.warn('join.refused', { reason: reply.message });
    }
    await sleep(RETRY_DELAY_MS, undefined, { signal }).catch(() => {});
  }
  if (!signal.aborted && !wasVoter) logger.info('join.promoted');
}

/**
 * Adds the node to the cluster. If it is already a member under a wrong address, this corrects the
 * address. The handshake cannot do that, since no peer can reach the node and it knows no peers.
 *
 * @returns the log index of a committed configuration that includes the node.
 * @throws {RaftmqError} if a request fails, or if the membership that lists the node may not last.
 */
async function addToCluster(
  { client, config, id, logger }: JoinContext,
  joiner: JoiningNode,
): Promise<number> {
  const { endpoints, incarnation } = joiner;
  const ownIndex = joiner.status()?.configurationIndex ?? 0;
  const { members, index, committed } = await client.members(REQUEST_OPTIONS);
  // A lagging member may still list a previous node with this ID, so the leader must decide.
  const member = members.find((node) => node.id === id && matchesIncarnation(node, incarnation));
  const self = { id, ...endpoints, incarnation };
  if (member === undefined)
    return (await client.addMember({ ...self, version: supportedVersion(config) })).index;
  // The next leader may discard an uncommitted entry, and an old one may predate a removal.
  if (!committed || index < ownIndex) {
    const state = committed ? `older than this node's at entry ${ownIndex}` : 'not committed';
    const message = `the membership at entry ${index} lists node ${id}, but is ${state}`;
    throw new RaftmqError('members', clientErrorReply('BUSY', message));
  }
  // The leader refuses to update a known node that it can reach, and the handshake corrects that.
  const isReachable = member.incarnation !== null && member.peer === endpoints.peer;
  if (!isSameEndpoints(member, endpoints) && !isReachable) {
    await client.updateMember(self);
    const [was, is] = [member, endpoints].map(
      (node) => `${node.peer} ${node.client} ${node.events}`,
    );
    logger.warn('join.moved', { was, is });
  }
  return index;
}
