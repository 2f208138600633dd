import type { Member, Status } from '../../client/operations.ts';
import type { Problem } from '../../protocol/health.ts';
import { hasFeature, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { describeLimit } from '../../server/observability/health/condition.ts';
import { majority } from '../../util/majority.ts';
import { readCondition } from './condition.ts';
import { isOtherCluster, isReached, type Reached, type Survey, type Unreached } from './survey.ts';

/** One member in the output of `raftmq health --json`. */
export type MemberHealth = {
  readonly id: number;
  readonly role: Member['role'];
  /** The endpoint at which the member replied, or else its advertised one. */
  readonly endpoint: string;
  /** `unreachable` means that this host got no reply. The member may still be healthy. */
  readonly state: 'healthy' | 'unhealthy' | 'unreachable';
  /** The leader that the member knows. Null if it knows none or did not reply. */
  readonly leader: number | null;
  readonly problems: readonly string[];
};

/** @param lagging The problem of each member that has not caught up with the leader. */
export function describeMembers(
  survey: Survey,
  lagging: ReadonlyMap<number, string> = new Map(),
): readonly MemberHealth[] {
  return survey.members.map(({ member: { id, role }, contact }) => {
    const { endpoint } = contact;
    if (!isReached(contact)) {
      return { id, role, endpoint, state: 'unreachable', leader: null, problems: [contact.error] };
    }
    const problems = findMemberProblems(contact.status, survey, lagging).map(
      ({ message }) => message,
    );
    const state = problems.length === 0 ? 'healthy' : 'unhealthy';
    return { id, role, endpoint, state, leader: contact.status.leader, problems };
  });
}

/** Returns the condition of a member, and its lag after the test write unless it reports one. */
export function findMemberProblems(
  status: Status,
  survey: Survey,
  lagging: ReadonlyMap<number, string>,
): readonly Problem[] {
  const statuses = listReached(survey).map((node) => node.status);
  const problems = readCondition(status, statuses);
  const message = lagging.get(status.node);
  if (message === undefined || problems.some(({ check }) => check === 'database')) return problems;
  return [{ node: status.node, check: 'database', message }, ...problems];
}

function describeSpace({ space }: Status): string | null {
  return space?.limit ? describeLimit(space.limit, space.node) : null;
}

/** Returns the nodes of the surveyed cluster that have replied. */
export function listReached({ members }: Survey): readonly Reached[] {
  return members.map(({ contact }) => contact).filter(isReached);
}

/** Returns a problem that the statuses show without a test write, or null if they show none. */
export function findClusterProblem(survey: Survey): string | null {
  const seeds = survey.seeds.filter(isReached);
  if (seeds.length === 0) {
    const errors = (survey.seeds as readonly Unreached[]).map(({ error }) => error);
    return `no node replies: ${[...new Set(errors)].join('; ')}`;
  }
  if (survey.members.length === 0) return 'the contacted nodes have not joined a cluster yet';
  const members = listReached(survey);
  const split = findSplit([...seeds, ...members].filter(({ status }) => status.leader !== null));
  if (split !== null) return split;
  const hasLeader = [...seeds, ...members].some(({ status }) => status.leader !== null);
  return hasLeader ? null : 'there is no leader';
}

/** Returns a problem if growing writes are rejected. A minority of full disks does not cause that. */
export function findSpaceProblem(survey: Survey): string | null {
  const statuses = listReached(survey).map(({ status }) => status);
  const limited = statuses.filter(({ space }) => space?.limit);
  const overQuota = limited.find(({ space }) => space?.limit === 'quota');
  const [first] = limited;
  if (overQuota || !first) return overQuota ? describeSpace(overQuota) : null;
  const members = survey.members.map(({ member }) => member);
  const leader = statuses.find(({ role }) => role === 'leader');
  const leaderId = leader?.node ?? statuses.find((status) => status.leader !== null)?.leader;
  const { version = OLDEST_VERSION } = members.find(({ id }) => id === leaderId) ?? {};
  // A node reports a peer that is down as silent.
  const unusable = new Set([...limited.map(({ space }) => space?.node), ...(leader?.silent ?? [])]);
  const voters = members.filter(({ role }) => role === 'voter');
  const hasQuorum = voters.filter(({ id }) => !unusable.has(id)).length >= majority(voters.length);
  const isAccepting = hasQuorum && !unusable.has(leaderId) && hasFeature(version, 'quorumSpace');
  return isAccepting ? null : describeSpace(first);
}

/** @param nodes the nodes that know a leader. */
function findSplit(nodes: readonly Reached[]): string | null {
  for (const { status, endpoint } of nodes) {
    const conflict = status.conflicts?.find(({ reason }) => reason === 'cluster');
    if (conflict) {
      return (
        `two clusters named ${JSON.stringify(status.cluster)} are running: node ${status.node} ` +
        `and node ${conflict.node} accept writes separately. Stop the wrong one, and keep its data`
      );
    }
    const other = nodes.find((node) => isOtherCluster(node.status, status));
    if (other) return `the nodes at ${endpoint} and ${other.endpoint} belong to different clusters`;
  }
  return null;
}
