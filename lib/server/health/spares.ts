import type { Problem } from '../../protocol/health.ts';
import type { Configuration, NodeId } from '../../raft/types.ts';
import { majority } from '../../util/majority.ts';
import { impactOf } from './condition.ts';

/** A voter, as an observer outside the cluster sees it. */
export type Voter = {
  readonly id: NodeId;
  readonly isLeader: boolean;
  /** False if the observer got no status from it. `problems` then gives the reason. */
  readonly isReached: boolean;
  readonly problems: readonly Problem[];
  /** The members whose direct messages do not arrive at this voter. */
  readonly silent: readonly NodeId[];
};

/** Returns true if a member with these problems can take the place of another in a quorum. */
export function isSpare(problems: readonly Problem[]): boolean {
  return problems.every(({ check }) => impactOf(check) === 'none');
}

/** Returns the number of voters beyond a majority for which `isUsable` is true. */
export function countFailuresTolerated(
  { voters, outgoing }: Pick<Configuration, 'voters' | 'outgoing'>,
  isUsable: (id: NodeId) => boolean,
): number {
  const surplus = [voters, outgoing]
    .filter((ids) => ids.length > 0)
    .map((ids) => ids.filter(isUsable).length - majority(ids.length));
  return Math.max(0, Math.min(...surplus));
}

/**
 * Returns the reason why stopping a node would end or restrict commits, or null if it is safe.
 *
 * If too few voters have disk space, writes that add data are already rejected, and a restart is
 * part of the remedy. A full voter then counts, provided that it still stores entries.
 */
export function findRiskOfStopping(stopped: NodeId, voters: readonly Voter[]): string | null {
  const needed = majority(voters.length);
  const isSpaceProblem = ({ check }: Problem): boolean => impactOf(check) === 'space';
  const withSpace = voters.filter(
    (voter) => voter.isReached && !voter.problems.some(isSpaceProblem),
  );
  const isObstacle = (problem: Problem): boolean =>
    isSpaceProblem(problem) ? withSpace.length >= needed : !isSpare([problem]);
  const others = voters.filter(({ id }) => id !== stopped);
  const ready = others.filter(({ problems }) => !problems.some(isObstacle));
  if (ready.length >= needed) return findMissingLinks(ready, needed);
  const reasons = others
    .flatMap(({ problems }) => problems.filter(isObstacle))
    .map(({ node, message }) => `node ${node}: ${message}`);
  if (others.length < needed)
    reasons.push('with fewer than 3 voters, every restart interrupts writes');
  const count = `${needed} of the ${voters.length} voters are needed, and ${ready.length} would be ready`;
  return [count, ...reasons].join('; ');
}

/** The leader needs connections in both directions to a quorum. If it stops, another node does. */
function findMissingLinks(ready: readonly Voter[], needed: number): string | null {
  const hears = (to: Voter, from: Voter): boolean => !to.silent.includes(from.id);
  const canLead = (leader: Voter): boolean =>
    ready.filter((voter) => hears(voter, leader) && hears(leader, voter)).length >= needed;
  const leader = ready.find(({ isLeader }) => isLeader);
  if (leader === undefined ? ready.some(canLead) : canLead(leader)) return null;
  const cuts = ready.flatMap((to) =>
    ready
      .filter((from) => !hears(to, from))
      .map((from) => `node ${from.id} cannot reach node ${to.id}`),
  );
  return `the other voters are not connected to each other: ${cuts.join('; ')}`;
}
