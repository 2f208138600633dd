import type { Status } from '../../client/common/operations.ts';
import { listProblems, type Problem } from '../../protocol/health.ts';

/**
 * Returns the problems of the member with this status.
 *
 * @param statuses the known statuses of the cluster. The leader's has its view of the member.
 */
export function readCondition(status: Status, statuses: readonly Status[]): readonly Problem[] {
  const leader = statuses.find(({ role, term }) => role === 'leader' && term === status.term);
  const problems = listProblems(status.node, status.health, leader?.health);
  // Only the quota of the leader rejects writes.
  const hasOtherQuota = leader?.space && leader.space.quota !== status.space?.quota;
  return hasOtherQuota ? problems.filter(({ check }) => check !== 'quota') : problems;
}
