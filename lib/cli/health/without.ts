import { majority } from '../../util/majority.ts';
import { findCommitProblems, listReached } from './report.ts';
import { isReached, type Survey } from './survey.ts';

/**
 * Returns the reason why the cluster could not commit at once if node `stopped` were stopped, or null
 * if it could. The cluster must be healthy with that node.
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
  const voters = members.filter(({ member }) => member.role === 'voter');
  const needed = majority(voters.length);
  const ready: number[] = [];
  let reasons = '';
  for (const { member, contact } of voters.filter(({ member }) => member.id !== stopped)) {
    const problems = isReached(contact)
      ? findCommitProblems(contact.status, lagging.get(member.id))
      : [`no reply to this host: ${contact.error}`];
    if (problems.length === 0) ready.push(member.id);
    else reasons += `; node ${member.id}: ${problems.join('; ')}`;
  }
  if (ready.length >= needed) return findMissingLinks(ready, needed, survey);
  return `${needed} of the ${voters.length} voters are needed, and ${ready.length} would be ready${reasons}`;
}

/** The leader needs connections in both directions to a quorum. If it stops, another node does. */
function findMissingLinks(ready: readonly number[], needed: number, survey: Survey): string | null {
  const statuses = new Map(listReached(survey).map(({ status }) => [status.node, status]));
  const hears = (to: number, from: number): boolean => !statuses.get(to)?.silent?.includes(from);
  const canLead = (leader: number): boolean =>
    ready.filter((id) => hears(id, leader) && hears(leader, id)).length >= needed;
  const leader = ready.find((id) => statuses.get(id)?.role === 'leader');
  if (leader === undefined ? ready.some(canLead) : canLead(leader)) return null;
  const cuts = ready.flatMap((to) =>
    ready.filter((from) => !hears(to, from)).map((from) => `node ${from} cannot reach node ${to}`),
  );
  return `the other voters are not connected to each other: ${cuts.join('; ')}`;
}
