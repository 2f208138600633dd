import type { Member, Status } from '../../client/common/operations.ts';
import type { Problem } from '../../protocol/health.ts';
import { publishLimit } from '../../server/disk/budget.ts';
import { listSpaceWarnings } from '../../server/disk/space-warnings.ts';
import { describeLimit } from '../../server/health/condition.ts';
import { findRiskOfStopping, type Voter } from '../../server/health/spares.ts';
import { formatBytes } from '../../util/bytes.ts';
import { majority } from '../../util/majority.ts';
import {
  isOtherCluster,
  isReached,
  type Reached,
  readCondition,
  type Survey,
  type Unreached,
} from './survey.ts';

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
  /** What needs attention soon, such as data that is near a limit. It does not affect `state`. */
  readonly warnings: readonly string[];
  /** The live data and its limit on the member's disk, in bytes. Both are omitted if unknown. */
  readonly data?: number;
  readonly dataLimit?: number;
  /** The size that counts against `db.quotaBytes`, and that quota. Both are omitted without one. */
  readonly stored?: number;
  readonly quota?: number;
};

/** @param lagging The problem of each member that has not caught up with the leader. */
export function describeMembers(
  survey: Survey,
  lagging: ReadonlyMap<number, string> = new Map(),
): readonly MemberHealth[] {
  return survey.members.map(({ member: { id, role }, contact }) => {
    const { endpoint } = contact;
    if (!isReached(contact)) {
      const problems = [contact.error];
      return { id, role, endpoint, state: 'unreachable', leader: null, problems, warnings: [] };
    }
    const problems = findMemberProblems(contact.status, survey, lagging).map(
      ({ message }) => message,
    );
    const state = problems.length === 0 ? 'healthy' : 'unhealthy';
    const warnings = [
      ...(contact.status.keyProblems ?? []).map((problem) => `access.keys: ${problem}`),
      ...listWarnings(contact.status, findLeader(survey)),
    ];
    const { leader, space } = contact.status;
    const { free, data, dataLimit, stored = 0, quota } = space ?? {};
    const isKnown = free !== undefined && data !== undefined && dataLimit !== undefined;
    const sizes = { ...(isKnown && { data, dataLimit }), ...(quota && { stored, quota }) };
    return { id, role, endpoint, state, leader, problems, warnings, ...sizes };
  });
}

function listWarnings({ node, space }: Status, leader: Status | undefined): readonly string[] {
  if (!space) return [];
  const isFull = space.limit === 'disk' && space.node === node;
  const [quota = 0, leaderQuota = 0] = [space.quota, (leader?.space ?? space).quota];
  if (quota === leaderQuota) return listSpaceWarnings(space, isFull);
  const format = (bytes: number): string => (bytes > 0 ? formatBytes(bytes) : 'not set');
  return [
    ...listSpaceWarnings({ ...space, quota: 0 }, isFull),
    `db.quotaBytes is ${format(quota)} on this node but ${format(leaderQuota)} on the leader, ` +
      'whose setting applies; use the same value on all nodes',
  ];
}

/** A leader that was cut off may not know of its successor yet. */
function findLeader(survey: Survey): Status | undefined {
  const statuses = listReached(survey).map(({ status }) => status);
  return statuses.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term)[0];
}

/** Returns the condition of a member, and its lag after the test write unless it reports one. */
function findMemberProblems(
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
  const led = [...seeds, ...listReached(survey)].filter(({ status }) => status.leader !== null);
  return led.length === 0 ? 'there is no leader' : findSplit(led);
}

/**
 * Returns a problem if a limit makes the cluster reject growing writes. Neither a minority of full
 * disks nor the quota of a follower does that.
 */
export function findSpaceProblem(survey: Survey): string | null {
  const statuses = listReached(survey).map(({ status }) => status);
  const leader = findLeader(survey);
  const overQuota = (leader ? [leader] : statuses).find(({ space }) => space?.limit === 'quota');
  const limited = statuses.filter(({ space }) => space?.limit === 'disk');
  if (overQuota) return describeLimit('quota', overQuota.node);
  const full = limited[0]?.space;
  if (!full) return null;
  const leaderId = leader?.node ?? statuses.find((status) => status.leader !== null)?.leader;
  const unusable = new Set([
    ...limited.map(({ space }) => space?.node),
    // A status names only one of the nodes whose limit has rejected a publish.
    ...statuses.filter(isBeyondPublishLimit).map(({ node }) => node),
    // A node reports a peer that is down as silent.
    ...(leader?.silent ?? []),
  ]);
  const voters = survey.members.map(({ member }) => member).filter(({ role }) => role === 'voter');
  const hasQuorum = voters.filter(({ id }) => !unusable.has(id)).length >= majority(voters.length);
  return hasQuorum && !unusable.has(leaderId) ? null : describeLimit('disk', full.node);
}

function isBeyondPublishLimit({ space }: Status): boolean {
  const { data = 0, dataLimit = Number.POSITIVE_INFINITY } = space ?? {};
  return data > publishLimit(dataLimit);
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

/**
 * Returns the reason why node `stopped` must not be stopped, or null if it can be. The cluster must
 * be able to commit with that node.
 *
 * @param lagging The problem of each member that has not caught up with the leader.
 */
export function findProblemWithout(
  stopped: number,
  survey: Survey,
  lagging: ReadonlyMap<number, string>,
): string | null {
  const { members } = survey;
  if (!members.some(({ member }) => member.id === stopped))
    return `node ${stopped} is not a member`;
  if (listReached(survey).some(({ isChanging }) => isChanging)) {
    return 'a membership change is in progress';
  }
  const voters = members
    .filter(({ member }) => member.role === 'voter')
    .map(({ member: { id }, contact }): Voter => {
      if (!isReached(contact)) {
        const message = `no reply to this host: ${contact.error}`;
        const problems: Problem[] = [{ node: id, check: 'replication', message }];
        return { id, isLeader: false, isReached: false, problems, silent: [] };
      }
      const { role, silent = [] } = contact.status;
      const problems = findMemberProblems(contact.status, survey, lagging);
      return { id, isLeader: role === 'leader', isReached: true, problems, silent };
    });
  return findRiskOfStopping(stopped, voters);
}
