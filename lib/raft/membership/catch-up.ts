import type { CatchUp } from '../state/progress.ts';
import type { Leader, RaftState } from '../state/state.ts';
import type { Index, NodeId } from '../types.ts';

/** After so many rounds a learner is too slow ever to vote. */
export const CATCH_UP_ROUNDS_MAX = 10;

export function startCatchUp(state: RaftState, id: NodeId, match: Index, round = 1): CatchUp {
  return { id, round, match, target: state.log.last.index, startedAt: state.now };
}

/**
 * Ends the rounds that are over. A learner whose round was shorter than the shortest election
 * timeout has caught up: what it still lacks keeps nobody waiting for longer.
 */
export function advanceCatchUps(state: RaftState, leader: Leader): void {
  const isRoundComplete = ({ id, target }: CatchUp): boolean =>
    (leader.progress.get(id)?.match ?? 0) >= target;
  if (!leader.catchUps.some(isRoundComplete)) return;
  leader.catchUps = leader.catchUps.flatMap((catchUp) => {
    const { id, round, startedAt } = catchUp;
    if (!isRoundComplete(catchUp)) return [catchUp];
    if (state.now - startedAt < state.settings.electionMsMin) return [];
    return [startCatchUp(state, id, leader.progress.get(id)?.match ?? 0, round + 1)];
  });
}

/**
 * True if a learner could vote without keeping anybody waiting: it has caught up once, all that is
 * committed was sent to it since, and it answers.
 */
export function isCaughtUp(state: RaftState, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  return (
    progress !== undefined &&
    !leader.catchUps.some((catchUp) => catchUp.id === id) &&
    progress.mode === 'replicate' &&
    progress.next > state.commit &&
    state.now - progress.lastContactAt < state.settings.electionMsMin
  );
}
