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
import type { LoopWorld, ServiceWorld } from '../context.ts';
import { SnapshotTraffic } from '../snapshots/transfers.ts';
import { objectionIn } from './validate.ts';

/** Answers what any node knows about itself, or null if `op` is not such a question. */
export function answerAbout(
  op: string,
  world: ServiceWorld,
  view: RaftStatus | null,
  asker: Principal | null,
): Reply | ErrorReply | null {
  const { machine } = world;
  // a machine of a user may have an operation of that name
  const isTheirs = op === 'digest' ? !machine.digests : op === 'page' && machine.route(op) !== null;
  if (!isAbout(op) || isTheirs) return null;
  if (!view) return errorReply('NOT_READY', 'this node is still starting: try again');
  const { since } = OPERATIONS[op];
  const objection = objectionIn(view, (version) => {
    if (since <= version) return null;
    return errorReply('UNKNOWN_OP', formatVersionError(`the operation ${op}`, since, version));
  });
  return objection ?? ANSWERS[op](world, view, asker);
}

type About = OperationsWith<{ kind: 'local' }>;

function isAbout(op: string): op is About {
  return findOperation(op)?.kind === 'local';
}

const ANSWERS: {
  readonly [Name in About]: (
    world: ServiceWorld,
    view: RaftStatus,
    asker: Principal | null,
  ) => Reply | ErrorReply;
} = {
  status: (world, view) => {
    const { quorumId } = world;
    return { ok: true, ...statusOf(world, view), ...(quorumId !== undefined && { quorumId }) };
  },
  members: (_, view) => ({ ok: true, ...membersOf(view) }),
  digest: ({ machine }) => ({ ok: true, digests: machine.digests?.recent ?? [] }),
  // whoever may read may see it
  page: ({ page, identity: { node } }, _, asker) => {
    if (!page)
      return errorReply('BAD_REQUEST', `node ${node} has no page: give it an address, \`http\``);
    const ticket = createTicket(page.secret, node, asker?.name ?? null);
    return { ok: true, link: `${page.http}/#${ticket}`, ttl: TICKET_TTL_MS };
  },
};

/** The members of the `status` reply (docs/protocol.md); also what the HTTP endpoint shows. */
export function statusOf(world: LoopWorld | ServiceWorld, view: RaftStatus) {
  const { identity, machine, clock, version, accessCounts } = world;
  const { role, term, leader, commit, last, first, snapshot } = view;
  const { configuration, configurationIndex } = view;
  const { outgoing, incoming } = world.snapshots?.traffic ?? new SnapshotTraffic();
  const history = committedClusterId(view) ?? identity.clusterId ?? null;
  return {
    node: identity.node,
    cluster: identity.cluster,
    ...(history !== null && { history }),
    role,
    term,
    leader,
    commit,
    applied: machine.applied,
    rev: machine.rev,
    last,
    first,
    snapshot,
    snapshots: { sending: [...outgoing.values()], receiving: incoming },
    members: configuration.members.map(({ id }) => id),
    membersIndex: configurationIndex,
    voter: isVoter(configuration, identity.node),
    clusterVersion: committedVersion(view),
    differing: machine.digests?.differing ?? [],
    uptime: Math.round(clock.now() - world.startedAt),
    version,
    packed: true,
    ...(accessCounts && { keys: accessCounts.keyringDigest }),
  };
}

/** Who takes part, as this node sees it: what `members` replies, and `raft.members` tells. */
export function membersOf(view: RaftStatus) {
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
export function versionNews(): (past: RaftStatus | null, view: RaftStatus) => VersionNews | null {
  let known: Index | null = null;
  return (past, view) => {
    known ??= view.last;
    if (past === null || hasSameCommittedConfiguration(past, view)) return null;
    const [from, to] = [committedVersion(past), committedVersion(view)];
    return from === to || committedConfiguration(view).index <= known ? null : { from, to };
  };
}

type VersionNews = EventFields['cluster.version'];
