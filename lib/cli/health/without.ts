import type { Problem } from '../../protocol/health.ts';
import { findRiskOfStopping, type Voter } from '../../server/health/spares.ts';
import { findMemberProblems, listReached } from './report.ts';
import { isReached, type Survey } from './survey.ts';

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
