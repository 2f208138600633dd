import { createTicket, TICKET_TTL_MS } from '../../auth/dashboard-token.ts';
import { CHANNEL_SEND } from '../../protocol/channels.ts';
import {
  findOperation,
  OPERATIONS,
  type OperationSpec,
  type OperationsWith,
} from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../../protocol/client/request.ts';
import { maxSupportedVersion } from '../../raft/membership/cluster-version.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import { committedClusterId, committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { RaftContext, ServiceContext } from '../context.ts';
import { addRaftThreadCheck } from '../health/condition.ts';
import { SnapshotTransfers } from '../observability/snapshot-transfers.ts';
import { isBuiltIn, keepsKeyOrder } from './built-in.ts';
import { isRouted, routeOf } from './reserved-operations.ts';

/**
 * Replies to a query that any node can serve from its own state. Returns null for other operations.
 */
export function handleLocalQuery(
  op: string,
  context: ServiceContext,
  status: RaftStatus | null,
  principal: Principal | null,
): Reply | ErrorReply | null {
  const { stateMachine } = context;
  // A custom state machine may define its own operation with one of these names.
  const isCustomOperation =
    op === 'digest' ? !stateMachine.digests : op === 'page' && stateMachine.route(op) !== null;
  if (findOperation(op)?.kind !== 'local' || isCustomOperation) return null;
  if (!status) return errorReply('NOT_READY', 'this node is still starting; retry shortly');
  return HANDLERS[op as LocalQuery](context, status, principal);
}

type LocalQuery = OperationsWith<{ kind: 'local' }>;

const HANDLERS: {
  readonly [Name in LocalQuery]: (
    context: ServiceContext,
    status: RaftStatus,
    principal: Principal | null,
  ) => Reply | ErrorReply;
} = {
  status: (context, status) => {
    const { quorumId } = context;
    const { keyProblems = [] } = context.peerStatus?.current ?? {};
    const customWrites = listCustomWrites(context);
    return {
      ok: true,
      ...buildStatusReply(context, status),
      ...(keyProblems.length > 0 && { keyProblems }),
      ...(quorumId !== undefined && { quorumId }),
      ...(customWrites.length > 0 && { customWrites }),
      ...(keepsKeyOrder(context.stateMachine, status) && { keyOrder: true }),
      ...(!isRouted(context.stateMachine, CHANNEL_SEND) && { channels: true, bundles: true }),
    };
  },
  members: (context, status) => {
    const reply = { ok: true, ...buildMembersReply(status) } as const;
    if (context.stateMachine.machineVersion === undefined) return reply;
    const members = reply.members.map((member) => ({
      ...member,
      machineVersion: findMachineVersion(context, member.id),
    }));
    return { ...reply, members };
  },
  digest: ({ stateMachine }) => ({ ok: true, digests: stateMachine.digests?.recent ?? [] }),
  // Any client with the read role may open the dashboard.
  page: ({ dashboardAuth: auth, identity: { node } }, _, principal) => {
    if (!auth)
      return errorReply(
        'BAD_REQUEST',
        `node ${node} has no dashboard; set an "http" address for it in the configuration`,
      );
    const ticket = createTicket(auth.secret, principal?.key ?? null);
    return { ok: true, link: `${auth.http}/#${ticket}`, ttl: TICKET_TTL_MS };
  },
};

/** Builds the fields of the `status` reply (see docs/api/operations.md), which HTTP also serves. */
export function buildStatusReply(context: RaftContext | ServiceContext, status: RaftStatus) {
  const { identity, stateMachine, clock, version, accessMetrics } = context;
  const { role, term, leader, commit, last, first, snapshot } = status;
  const { configuration, configurationIndex } = status;
  const { outgoing, incoming } = context.snapshots?.transfers ?? new SnapshotTransfers();
  const { conflicts = [], awaited = [], silent = [], health } = context.peerStatus?.current ?? {};
  const clusterId = committedClusterId(status) ?? identity.clusterId ?? null;
  const loops = context.serviceMetrics?.loops;
  const raftBlockedMs = loops?.service.isMonitored ? 1000 * loops.raft.stalledSeconds : 0;
  const machine = describeMachineVersions(context, status);
  return {
    node: identity.node,
    cluster: identity.cluster,
    ...(clusterId !== null && { history: clusterId }),
    role,
    term,
    leader,
    commit,
    applied: stateMachine.applied,
    rev: stateMachine.rev,
    last,
    first,
    snapshot,
    snapshots: { sending: [...outgoing.values()], receiving: incoming },
    members: configuration.members.map(({ id }) => id),
    membersIndex: configurationIndex,
    voter: isVoter(configuration, identity.node),
    clusterVersion: committedVersion(status),
    ...(machine && { machine }),
    differing: stateMachine.digests?.differing ?? [],
    ...(conflicts.length > 0 && { conflicts }),
    ...(awaited.length > 0 && { awaited }),
    ...(silent.length > 0 && { silent }),
    ...(health && { health: addRaftThreadCheck(health, identity.node, raftBlockedMs) }),
    ...(context.space && { space: context.space.gauges.status }),
    uptime: Math.round(clock.now() - context.startedAt),
    version,
    packed: true,
    backups: true,
    ...(accessMetrics && { keys: accessMetrics.keyringDigest }),
  };
}

/** Builds this node's view of the membership, for the `members` reply and `raft.members` event. */
export function buildMembersReply(status: RaftStatus) {
  const { configuration, configurationIndex, catchingUp, commit } = status;
  const members = configuration.members.map((member) => {
    const role = isVoter(configuration, member.id) ? 'voter' : 'learner';
    return { role, ...member, version: maxSupportedVersion(member) } as const;
  });
  return {
    members,
    // During a change of voters, decisions need a majority of both the old and the new voters.
    joint: configuration.outgoing.length > 0,
    index: configurationIndex,
    committed: commit >= configurationIndex,
    // The leader's record of the learners that are still catching up.
    catchingUp: catchingUp.map(({ id, match, target, round }) => ({ id, match, target, round })),
  };
}

/** Returns the highest machine version of a member, or null if it is not connected. */
function findMachineVersion(
  { identity, stateMachine, peerStatus }: RaftContext | ServiceContext,
  id: NodeId,
): number | null {
  if (id === identity.node) return stateMachine.machineVersion ?? null;
  return peerStatus?.current.machineVersions.get(id) ?? null;
}

/** Returns the field `machine` of `status`, or null for a state machine without versions. */
function describeMachineVersions(
  context: RaftContext | ServiceContext,
  { configuration }: RaftStatus,
) {
  const {
    machineVersion: version,
    enabledMachineVersion: enabled = 0,
    deployment,
  } = context.stateMachine;
  if (version === undefined) return null;
  const ids = configuration.members.map(({ id }) => id);
  const versionOf = (id: NodeId): number => findMachineVersion(context, id) ?? 0;
  const newest = Math.max(version, ...ids.map(versionOf));
  const heldBackBy =
    enabled > 0 && newest > enabled ? ids.filter((id) => versionOf(id) < newest) : [];
  const upgradeError = deployment?.upgradeProblem;
  return { version, enabled, heldBackBy, ...(upgradeError && { upgradeError }) };
}

/** The operations that clients resend after a failure, and whose names a state machine may use. */
const RESENT = Object.entries<OperationSpec>(OPERATIONS)
  .filter(
    ([, { isIdempotent, touches, overridesMachine }]) =>
      isIdempotent && touches !== 'sessions' && !overridesMachine,
  )
  .map(([op]) => op);

/** Returns the names among them that are writes of a custom state machine, and must be sent once. */
function listCustomWrites({ stateMachine }: ServiceContext): readonly string[] {
  if (isBuiltIn(stateMachine)) return [];
  return RESENT.filter((op) => routeOf(stateMachine, op) === 'write');
}
