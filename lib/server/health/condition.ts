import type { HealthReport, Problem } from '../../protocol/health.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import { type AllocationFailure, describeFailure } from '../../storage/space/allocation-failure.ts';
import { describeBootstrapWait } from '../../util/bootstrap-wait.ts';
import { formatSeconds } from '../../util/seconds.ts';
import type { PeerConflict, PeerFindings } from '../observability/peer-status.ts';

/** How far a log or a database may lag behind the leader. Under load it always lags a little. */
export const MAX_STALENESS_MS = 3000;

/** How long a leader may wait for its next commit, unless elections are configured to be slower. */
const MAX_COMMIT_WAIT_MS = 3000;

/** How long either thread of the threaded runtime may be blocked. */
const MAX_BLOCKED_MS = 3000;

/** What an observer knows about a member. A check passes if the observer lacks its facts. */
export type MemberFacts = {
  readonly id: NodeId;
  /** The limit that the member itself has reached. */
  readonly limit: 'disk' | 'quota' | null;
  readonly status?: StatusFacts;
  readonly local?: LocalFacts;
  readonly replication?: ReplicationFacts;
};

/** The facts that the member's `status` reply also has. */
type StatusFacts = Pick<PeerFindings, 'awaited' | 'conflicts' | 'silent'> & {
  readonly leader: NodeId | null;
  readonly differing: readonly NodeId[];
};

/** The facts that only the member itself knows. */
export type LocalFacts = {
  readonly isShuttingDown: boolean;
  readonly isMember: boolean;
  /** The peers to which the member's link is up. */
  readonly connected: readonly NodeId[];
  readonly leaderlessMs: Millis;
  readonly isReplicationStalled: boolean;
  /** On a leader, how long it has had pending entries without committing any. */
  readonly commitWaitMs: Millis;
  /** The age of the newest commit index of the leader that is applied, or Infinity if none is. */
  readonly stalenessMs: Millis;
  /** The highest index that the member knows to be committed, even if its log ends earlier. */
  readonly commit: Index;
  readonly last: Index;
  readonly persisted: Index;
  readonly applied: Index;
  /** The index of the newest snapshot that the member has or is receiving. */
  readonly snapshot: Index;
  readonly threadBlockedMs: Millis;
  readonly diskWaitMs: Millis;
  readonly diskFailure: AllocationFailure | null;
  readonly settings: { readonly diskStallMs: Millis; readonly electionMsMax: Millis };
};

/** The facts that the leader has about a follower of any release. */
export type ReplicationFacts = {
  readonly isReachable: boolean;
  readonly needsSnapshot: boolean;
  /** The age of the newest commit index that the follower has stored, or Infinity if it has none. */
  readonly stalenessMs: Millis;
  readonly match: Index;
  readonly commit: Index;
};

/**
 * What a failed check means for the member:
 * - `serving`: it is not ready for requests, and the cluster cannot rely on it for a quorum.
 * - `quorum`: the cluster cannot rely on it for a quorum.
 * - `space`: it can be part of a quorum only for writes that add no data.
 * - `none`: it needs an operator, but it serves and votes.
 */
type Impact = 'serving' | 'quorum' | 'space' | 'none';

const CHECKS: Readonly<Record<string, readonly [Impact, (facts: MemberFacts) => string | null]>> = {
  stop: ['serving', ({ local }) => (local?.isShuttingDown ? 'this node is shutting down' : null)],
  member: ['serving', checkMembership],
  leader: ['serving', checkLeader],
  cluster: ['serving', (facts) => describeConflicts(facts, ['cluster'])],
  database: ['serving', checkDatabase],
  thread: ['serving', checkThread],
  disk: ['serving', checkDisk],
  replication: ['quorum', checkReplication],
  space: ['space', checkSpace],
  quota: ['none', ({ id, limit }) => (limit === 'quota' ? describeLimit(limit, id) : null)],
  digest: ['none', checkDigest],
  peers: ['none', (facts) => describeConflicts(facts, ['data', 'machine'])],
};

/** The checks that `/readyz` reports once the node has started. */
export const READINESS_CHECKS: readonly string[] = Object.keys(CHECKS).filter(
  (check) => impactOf(check) === 'serving',
);

/**
 * Derives the condition of a member, which is the list of its failed checks. Every health signal
 * shows this result, so a rule belongs here and not in the code of one signal.
 */
export function deriveCondition(facts: MemberFacts): readonly Problem[] {
  return Object.entries(CHECKS).flatMap(([check, [, run]]) => {
    const message = run(facts);
    return message === null ? [] : { node: facts.id, check, message };
  });
}

/** An unknown check comes from a newer release. Assuming that it matters is the safe choice. */
export function impactOf(check: string): Impact {
  return CHECKS[check]?.[0] ?? 'quorum';
}

export function describeLimit(limit: 'disk' | 'quota', node: NodeId | null): string {
  if (limit === 'quota')
    return 'no space: the data has reached db.quotaBytes, or the 90% that publishes may use';
  return `no space: the disk of node ${node} is full`;
}

function checkMembership({ local }: MemberFacts): string | null {
  if (!local || local.isMember) return null;
  return 'this node is not a cluster member and is waiting to be added';
}

function checkLeader({ id, status, local }: MemberFacts): string | null {
  if (!status) return null;
  const { leader, awaited, silent } = status;
  if (leader === id) return local ? checkCommits(local) : null;
  if (leader === null && awaited.length > 0) return describeBootstrapWait(awaited.join(', '));
  if (leader === null) {
    return (
      `no leader${local ? ` for ${formatSeconds(local.leaderlessMs)}` : ''}: an election is in ` +
      'progress, or a majority of the voters cannot reach each other'
    );
  }
  if (local?.connected.includes(leader) === false) {
    return `not connected to the leader (node ${leader})`;
  }
  if (!silent.includes(leader)) return null;
  // A message is visible only once it is complete, so a slow link looks like a blocked one.
  return (
    `only heartbeats arrive from the leader (node ${leader}): its connection to this node's peer ` +
    'port is blocked, or too slow to deliver one message in 6 s'
  );
}

function checkCommits({ isReplicationStalled, commitWaitMs, settings }: LocalFacts): string | null {
  if (isReplicationStalled) {
    return 'this node is the leader, but its entries do not reach a majority of the voters';
  }
  if (commitWaitMs < Math.max(MAX_COMMIT_WAIT_MS, 2 * settings.electionMsMax)) return null;
  return `this node is the leader, but has committed none of its pending entries for ${formatSeconds(commitWaitMs)}`;
}

function checkDatabase({ status, local }: MemberFacts): string | null {
  if (!local) return null;
  const { stalenessMs, applied, commit, last, snapshot } = local;
  if (applied < snapshot) return `behind: installing the snapshot at entry ${snapshot}`;
  if (stalenessMs <= MAX_STALENESS_MS) return null;
  if (stalenessMs === Number.POSITIVE_INFINITY && applied < last && commit <= last) {
    return `replaying the log: applied ${applied} of ${last} entries`;
  }
  if (applied < commit) {
    return `${describeLag(stalenessMs)}: applied ${applied} of ${commit} committed entries`;
  }
  // The check `leader` reports a missing leader.
  return status?.leader === null ? null : "waiting to compare the database with the leader's";
}

function checkThread({ local }: MemberFacts): string | null {
  if (!local || local.threadBlockedMs < MAX_BLOCKED_MS) return null;
  return `the client service thread has been blocked for ${formatSeconds(local.threadBlockedMs)}`;
}

/**
 * The Raft thread derives the condition, so it cannot report that it is blocked, as it is by a sync that
 * hangs. The service thread still replies to clients, and adds that problem to the last report.
 */
export function addRaftThreadCheck(
  report: HealthReport,
  node: NodeId,
  blockedMs: Millis,
): HealthReport {
  if (blockedMs < MAX_BLOCKED_MS) return report;
  const message = `the Raft thread has been blocked for ${formatSeconds(blockedMs)}`;
  return { ...report, problems: [...report.problems, { node, check: 'thread', message }] };
}

function checkSpace({ id, limit, local }: MemberFacts): string | null {
  if (limit !== 'disk') return null;
  if (!local?.diskFailure) return describeLimit(limit, id);
  return `no space: node ${id} cannot write: ${describeFailure(local.diskFailure)}`;
}

function checkDisk({ limit, local }: MemberFacts): string | null {
  if (!local) return null;
  const { diskWaitMs, settings, stalenessMs, persisted, commit, diskFailure } = local;
  const cause = diskFailure ? `: ${describeFailure(diskFailure)}` : '';
  if (diskWaitMs >= settings.diskStallMs) {
    const awaited = limit === 'disk' ? 'space on the full disk' : 'the disk';
    return `a log write has been waiting for ${awaited} for ${formatSeconds(diskWaitMs)}${cause}`;
  }
  // A full node that keeps up must stay ready, because clients need it in order to delete data.
  if (limit !== 'disk' || stalenessMs <= MAX_STALENESS_MS || persisted >= commit) return null;
  return `the disk is full, and has stored only ${persisted} of ${commit} committed entries${cause}`;
}

function checkReplication({ replication }: MemberFacts): string | null {
  if (!replication) return null;
  const { isReachable, needsSnapshot, stalenessMs, match, commit } = replication;
  if (!isReachable) return 'does not reply to the leader';
  if (needsSnapshot) return 'needs a snapshot from the leader';
  if (stalenessMs <= MAX_STALENESS_MS) return null;
  return `${describeLag(stalenessMs)}: acknowledged ${match} of ${commit} committed entries`;
}

function checkDigest({ status }: MemberFacts): string | null {
  if (!status?.differing.length) return null;
  return `its database differs from node ${status.differing.join(', ')}`;
}

const CONFLICTS: Readonly<Record<PeerConflict['reason'], string>> = {
  cluster: 'belongs to another running cluster with the same name',
  data: 'has data from another cluster',
  machine: 'runs a different or outdated state machine',
};

function describeConflicts(
  { status }: MemberFacts,
  reasons: readonly PeerConflict['reason'][],
): string | null {
  const conflicts = status?.conflicts.filter(({ reason }) => reasons.includes(reason)) ?? [];
  const messages = conflicts.map(({ node, reason }) => `node ${node} ${CONFLICTS[reason]}`);
  return messages.join('; ') || null;
}

function describeLag(stalenessMs: Millis): string {
  return Number.isFinite(stalenessMs) ? `${formatSeconds(stalenessMs)} behind` : 'catching up';
}
