import type { Member, Status } from '../../client/operations.ts';
import { hasFeature, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { PeerConflict } from '../../server/peers/peer-status.ts';
import { majority } from '../../util/majority.ts';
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
  { members }: Survey,
  lagging: ReadonlyMap<number, string> = new Map(),
): readonly MemberHealth[] {
  return members.map(({ member: { id, role }, contact }) => {
    const { endpoint } = contact;
    if (!isReached(contact)) {
      return { id, role, endpoint, state: 'unreachable', leader: null, problems: [contact.error] };
    }
    const problems = findNodeProblems(contact.status, lagging.get(id));
    const state = problems.length === 0 ? 'healthy' : 'unhealthy';
    return { id, role, endpoint, state, leader: contact.status.leader, problems };
  });
}

const CONFLICTS: Readonly<Record<PeerConflict['reason'], string>> = {
  cluster: 'belongs to another running cluster with the same name',
  data: 'has data from another cluster',
  machine: 'runs a different or outdated state machine',
};

/** Returns the reasons for which a node cannot help to commit a write at once. */
export function findCommitProblems(status: Status, lag: string | undefined): readonly string[] {
  const { node, leader, silent = [], space } = status;
  return [
    leader === null ? 'knows no leader' : null,
    leader !== null && silent.includes(leader)
      ? 'the leader cannot connect to its peer port'
      : null,
    lag ?? null,
    space?.node === node ? describeSpace(status) : null,
  ].filter((problem) => problem !== null);
}

function findNodeProblems(status: Status, lag: string | undefined): readonly string[] {
  const { awaited = [], differing = [], conflicts = [] } = status;
  return [
    ...findCommitProblems(status, lag),
    awaited.length > 0 ? `waits for node ${awaited.join(', ')} to create the cluster` : null,
    differing.length > 0 ? `its database differs from node ${differing.join(', ')}` : null,
    ...conflicts.map(({ node, reason }) => `node ${node} ${CONFLICTS[reason] ?? 'is rejected'}`),
  ].filter((problem) => problem !== null);
}

function describeSpace({ space }: Status): string | null {
  if (!space?.limit) return null;
  if (space.limit === 'quota') return 'no space: the data has reached db.quotaBytes';
  return `no space: the disk of node ${space.node} is full`;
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
  if ([...seeds, ...members].every(({ status }) => status.leader === null))
    return 'there is no leader';
  return findSpaceProblem(survey);
}

/** Returns a problem if growing writes are rejected. A minority of full disks does not cause that. */
function findSpaceProblem(survey: Survey): string | null {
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
