import type { Status } from '../../client/common/operations.ts';
import { type HealthReport, listProblems, type Problem } from '../../protocol/health.ts';
import { deriveCondition } from '../../server/health/condition.ts';

/**
 * Returns the problems of the member with this status.
 *
 * @param statuses the known statuses of the cluster. The leader's has its view of the member.
 */
export function readCondition(status: Status, statuses: readonly Status[]): readonly Problem[] {
  const leader = statuses.find(({ role, term }) => role === 'leader' && term === status.term);
  const problems = listProblems(status.node, status.health ?? deriveReport(status), leader?.health);
  // Only the quota of the leader rejects writes.
  const hasOtherQuota = leader?.space && leader.space.quota !== status.space?.quota;
  return hasOtherQuota ? problems.filter(({ check }) => check !== 'quota') : problems;
}

/** An older release does not report its condition, so it is judged by the rest of its status. */
function deriveReport(status: Status): HealthReport {
  const { node: id, leader, space } = status;
  const { awaited = [], conflicts = [], silent = [], differing = [] } = status;
  const limit = space?.node === id ? space.limit : null;
  const facts = { id, limit, status: { leader, awaited, conflicts, silent, differing } };
  return { problems: deriveCondition(facts) };
}
