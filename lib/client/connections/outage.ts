import { describeBootstrapWait } from '../../util/bootstrap-wait.ts';
import { majority } from '../../util/majority.ts';
import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import type { Platform } from '../platform/platform.ts';
import type { UnreachableReason } from '../platform/probe.ts';
import type { Connection } from './connection.ts';
import { formatEndpoints } from './diagnosis.ts';
import { isAvailable } from './node-choice.ts';
import type { NodePool } from './nodes.ts';

/** The time after the start of a node in which other nodes may be about to start too. */
const STARTUP_GRACE_MS = 10_000;

/** A loss of quorum. `isCertain` means that it will last until an operator starts more nodes. */
export type QuorumOutage = { readonly errorReply: ClientErrorReply; readonly isCertain: boolean };

type MissingNode = UnreachableReason & { readonly id: number | null; readonly endpoint: string };

/**
 * Probes the unavailable voters and describes the outage. Returns null if a quorum is available.
 * @param waitForCluster Whether a cluster with no running nodes is assumed to be starting.
 */
export async function detectOutage(
  { clock, diagnoseEndpoint, probeMechanism }: Platform,
  nodes: NodePool,
  waitForCluster: boolean,
): Promise<QuorumOutage | null> {
  const voters = nodes.connections.voters();
  const available = voters.filter(isAvailable);
  const isBootstrapping = available.length > 0 && available.every((node) => node.isBootstrapping);
  const quorumSize = isBootstrapping ? voters.length : majority(voters.length);
  if (available.length >= quorumSize) return null;
  const unavailable = voters.filter((node) => !isAvailable(node));
  // A node that rejects the credentials is running, and `Diagnosis` is about to report that.
  if (nodes.connected().length === 0 && voters.some(({ authError }) => authError)) return null;
  // This client may be able to reach only some nodes, as it is through a forwarded port.
  if (nodes.connected().some((node) => hasLeader(node, clock.now()))) return null;
  const forwarded = await Promise.all(available.map((node) => isForwarded(node, probeMechanism)));
  if (forwarded.includes(true)) return null;
  const missing = await Promise.all(
    unavailable.map(async (node) => ({
      id: node.id,
      endpoint: node.endpoint,
      ...(explainByReplies(node, clock.now()) ?? (await diagnoseEndpoint(node.endpoint))),
    })),
  );
  const local = available.length === 0 ? nodes.diagnosis.describeDirectory() : null;
  const errorReply =
    local === null
      ? createOutageError(missing, voters.length, isBootstrapping)
      : clientErrorReply('UNREACHABLE', local);
  const downCount = missing.filter((node) => node.isCertain).length;
  if (voters.length - downCount >= quorumSize) return { errorReply, isCertain: false };
  if (unavailable.length === voters.length) return { errorReply, isCertain: !waitForCluster };
  const lastStartedAtMs = Math.max(...available.map((node) => node.startedAtMs ?? Infinity));
  return { errorReply, isCertain: clock.now() - lastStartedAtMs > STARTUP_GRACE_MS };
}

/** A `NO_LEADER` reply outweighs a status for this long, which covers the longest retry backoff. */
const NO_LEADER_MEMORY_MS = 600;

function hasLeader(node: Connection, nowMs: number): boolean {
  const isDoubtful = nowMs - node.noLeaderAtMs < NO_LEADER_MEMORY_MS;
  return isAvailable(node) && node.leaderId !== null && !isDoubtful;
}

const OTHER_CLUSTER = {
  reason:
    'the node at {at} belongs to another cluster (after a restore, restart this client or gateway)',
  isCertain: false,
};
const NOT_SERVING = {
  reason: 'the node at {at} replies, but is not ready to serve',
  isCertain: false,
};
/** A node that has sent a message within this time is known to be running. */
const RECENT_REPLY_MS = 3000;

/** Returns the reason why a node that replies is unavailable. A TCP probe would call it silent. */
function explainByReplies(node: Connection, nowMs: number): UnreachableReason | null {
  if (!node.up) return null;
  if (node.clusterMatch === 'different') return OTHER_CLUSTER;
  const isReplying = !node.isUnresponsive && nowMs - node.lastContactAtMs < RECENT_REPLY_MS;
  return isReplying ? NOT_SERVING : null;
}

/**
 * Whether a running node cannot be reached at its own advertised address. The addresses of the
 * other nodes then say nothing about whether those are running.
 */
async function isForwarded(
  { endpoint, advertisedEndpoint }: Connection,
  probeMechanism: Platform['probeMechanism'],
): Promise<boolean> {
  if (advertisedEndpoint === null || advertisedEndpoint === endpoint) return false;
  return (await probeMechanism(advertisedEndpoint)) === null;
}

function createOutageError(
  missing: readonly MissingNode[],
  voterCount: number,
  isBootstrapping: boolean,
): ClientErrorReply {
  const reasons = [...Map.groupBy(missing, ({ reason }) => reason)]
    .map(([reason, nodes]) => reason.replace('{at}', formatEndpoints(nodes)))
    .join('; ');
  const availableCount = voterCount - missing.length;
  if (availableCount === 0)
    return clientErrorReply('UNREACHABLE', `no node could be reached: ${reasons}`);
  const ids = missing.map(({ id, endpoint }) => id ?? endpoint);
  if (isBootstrapping)
    return clientErrorReply('NO_LEADER', `${describeBootstrapWait(ids.join(', '))}; ${reasons}`);
  const quorumSize = majority(voterCount);
  const availability = `${availableCount} of ${voterCount} nodes ${availableCount === 1 ? 'is' : 'are'} available`;
  const message =
    `${availability}, but a quorum requires ${quorumSize}: ` +
    `start ${formatNodesToStart(ids, quorumSize - availableCount)} (${reasons})`;
  return clientErrorReply('NO_LEADER', message);
}

function formatNodesToStart(ids: readonly (number | string)[], shortfall: number): string {
  if (ids.length === shortfall) return `node ${ids.join(' and ')}`;
  return shortfall === 1
    ? `node ${ids.join(' or ')}`
    : `${shortfall} of the nodes ${ids.join(', ')}`;
}
