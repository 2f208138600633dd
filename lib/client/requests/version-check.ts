/**
 * The client's one check of the cluster version. Below `PREVIOUS_VERSION`, a cluster lacks operations
 * on which the library relies, and would not keep the order of calls. Every node reports the version
 * in the status with which a connection starts, so the check needs no request of its own.
 */
import { findOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { PREVIOUS_VERSION } from '../../raft/membership/cluster-version.ts';
import { type ClientErrorReply, clientErrorReply } from '../common/error.ts';
import { ANY_VERSION } from '../common/internal-options.ts';
import type { NodePool } from '../connections/nodes.ts';
import type { ClientRequest } from './pending-request.ts';

const NO_LEADER = clientErrorReply('NO_LEADER', 'the cluster has no leader; run raftmq health');

/** A new cluster passes the check soon after it has elected its first leader. */
export function isVersionSupported({ clusterVersion }: NodePool): boolean {
  return clusterVersion >= PREVIOUS_VERSION;
}

/** Whether a request is sent at any version. Operators inspect, repair and back up a cluster with these. */
export function isForOperators({ spec }: ClientRequest): boolean {
  const touches = findOperation(spec.op, true)?.touches ?? '';
  // The test write of `raftmq health` needs a session.
  return ['node', 'members', 'sessions'].includes(touches) || ANY_VERSION in spec.options;
}

/** Returns the error for a request that the check holds back, or null if something else explains its wait. */
export function explainVersionWait(
  pending: ClientRequest,
  nodes: NodePool,
): ClientErrorReply | null {
  const isHeld = !isVersionSupported(nodes) && !isForOperators(pending) && !pending.spec.target;
  if (!isHeld || nodes.choose() === null) return null;
  // A write has the error with which a node has rejected its session, which says more.
  return findVersionError(nodes) ?? (pending.lastError ? null : NO_LEADER);
}

/** Returns the error for a cluster that has a leader but a low version, or else null. */
export function findVersionError(nodes: NodePool): ClientErrorReply | null {
  if (isVersionSupported(nodes) || !nodes.canReachLeader) return null;
  return clientErrorReply(
    'NOT_READY',
    `the cluster is at version ${nodes.clusterVersion}, but this client needs version ${PREVIOUS_VERSION}; ` +
      'start every member with raftmq 0.9.0 or later and without the setting clusterVersion, or remove ' +
      'a lost member with raftmq remove ID. raftmq members shows the version of each',
  );
}

/** A node that rejects what the cluster has enabled has yet to receive that upgrade, so the request is resent. */
export function excuseLaggingNode(reply: ErrorReply, { clusterVersion }: NodePool): ErrorReply {
  const isLagging = reply.requiresVersion !== undefined && reply.requiresVersion <= clusterVersion;
  return isLagging ? { ...reply, code: 'NOT_READY' } : reply;
}
