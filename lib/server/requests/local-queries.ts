import { createTicket, TICKET_TTL_MS } from '../../auth/dashboard-token.ts';
import {
  findOperation,
  formatVersionError,
  OPERATIONS,
  type OperationsWith,
} from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../../protocol/client/request.ts';
import type { EventFields } from '../../protocol/events.ts';
import { maxSupportedVersion } from '../../raft/membership/cluster-version.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import {
  committedClusterId,
  committedConfiguration,
  committedVersion,
  hasSameCommittedConfiguration,
} from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index } from '../../raft/types.ts';
import type { Principal } from '../../transport/authenticator.ts';
import type { RaftContext, ServiceContext } from '../context.ts';
import { SnapshotTransfers } from '../snapshots/transfers.ts';
import { checkVersion } from './validate.ts';

/** Answers what any node knows about itself, or null if `op` is not such a question. */
export function handleLocalQuery(
  op: string,
  context: ServiceContext,
  view: RaftStatus | null,
  requester: Principal | null,
): Reply | ErrorReply | null {
  const { stateMachine } = context;
  // a machine of a user may have an operation of that name
  const isCustomOperation =
    op === 'digest' ? !stateMachine.digests : op === 'page' && stateMachine.route(op) !== null;
  if (!isLocalQuery(op) || isCustomOperation) return null;
  if (!view) return errorReply('NOT_READY', 'this node is still starting: try again');
  const { since } = OPERATIONS[op];
  const error = checkVersion(view, (version) => {
    if (since <= version) return null;
    return errorReply('UNKNOWN_OP', formatVersionError(`the operation ${op}`, since, version));
  });
  return error ?? HANDLERS[op](context, view, requester);
}

type LocalQuery = OperationsWith<{ kind: 'local' }>;

function isLocalQuery(op: string): op is LocalQuery {
  return findOperation(op)?.kind === 'local';
}

const HANDLERS: {
  readonly [Name in LocalQuery]: (
    context: ServiceContext,
    view: RaftStatus,
    requester: Principal | null,
  ) => Reply | ErrorReply;
} = {
  status: (context, view) => {
    const { quorumId } = context;
    return {
      ok: true,
      ...buildStatusReply(context, view),
      ...(quorumId !== undefined && { quorumId }),
    };
  },
  members: (_, view) => ({ ok: true, ...buildMembersReply(view) }),
  digest: ({ stateMachine }) => ({ ok: true, digests: stateMachine.digests?.recent ?? [] }),
  // whoever may read may see it
  page: ({ page, identity: { node } }, _, requester) => {
    if (!page)
      return errorReply('BAD_REQUEST', `node ${node} has no page: give it an address, \`http\``);
    const ticket = createTicket(page.secret, node, requester?.name ?? null);
    return { ok: true, link: `${page.http}/#${ticket}`, ttl: TICKET_TTL_MS };
  },
};

/** The members of the `status` reply (docs/protocol.md); also what the HTTP endpoint shows. */
export function buildStatusReply(context: RaftContext | ServiceContext, view: RaftStatus) {
  const { identity, stateMachine, clock, version, accessMetrics } = context;
  const { role, term, leader, commit, last, first, snapshot } = view;
  const { configuration, configurationIndex } = view;
  const { outgoing, incoming } = context.snapshots?.traffic ?? new SnapshotTransfers();
  const history = committedClusterId(view) ?? identity.clusterId ?? null;
  return {
    node: identity.node,
    cluster: identity.cluster,
    ...(history !== null && { history }),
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
    clusterVersion: committedVersion(view),
    differing: stateMachine.digests?.differing ?? [],
    uptime: Math.round(clock.now() - context.startedAt),
    version,
    packed: true,
    ...(accessMetrics && { keys: accessMetrics.keyringDigest }),
  };
}

/** Who takes part, as this node sees it: what `members` replies, and `raft.members` tells. */
export function buildMembersReply(view: RaftStatus) {
  const { configuration, configurationIndex, catchingUp, commit } = view;
  const members = configuration.members.map((member) => {
    const role = isVoter(configuration, member.id) ? 'voter' : 'learner';
    return { role, ...member, version: maxSupportedVersion(member) } as const;
  });
  return {
    members,
    // a change of voters is under way: both the old and the new ones decide
    joint: configuration.outgoing.length > 0,
    index: configurationIndex,
    committed: commit >= configurationIndex,
    // what the leader knows of learners that do not hold the log yet
    catchingUp: catchingUp.map(({ id, match, target, round }) => ({ id, match, target, round })),
  };
}

/**
 * Tells of each view whether the cluster has switched on another version. A node that starts hears anew what was
 * committed before: what its log had then is no news.
 */
export function createVersionChangeDetector(): (
  previous: RaftStatus | null,
  view: RaftStatus,
) => VersionChange | null {
  let lastIndexAtStart: Index | null = null;
  return (previous, view) => {
    lastIndexAtStart ??= view.last;
    if (previous === null || hasSameCommittedConfiguration(previous, view)) return null;
    const [from, to] = [committedVersion(previous), committedVersion(view)];
    return from === to || committedConfiguration(view).index <= lastIndexAtStart
      ? null
      : { from, to };
  };
}

type VersionChange = EventFields['cluster.version'];
