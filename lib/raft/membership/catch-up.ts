import { type CatchUp, trustedMatch } from '../state/progress.ts';
import type { Leader, RaftState } from '../state/state.ts';
import type { Index, NodeId } from '../types.ts';

/** A learner that has not caught up after this many rounds is not promoted (thesis §4.2.1). */
export const CATCH_UP_ROUNDS_MAX = 10;

/** Starts a catch-up round, which ends when the learner reaches the leader's current last index. */
export function startCatchUp(state: RaftState, id: NodeId, match: Index, round = 1): CatchUp {
  return { id, round, match, target: state.log.last.index, startedAt: state.now };
}

/**
 * Finishes the catch-up rounds whose target has been reached. If a round took less than the minimum
 * election timeout, the learner has caught up: what it still lacks is too little to cause an
 * availability gap. Otherwise another round starts (thesis §4.2.1).
 */
export function advanceCatchUps(state: RaftState, leader: Leader): void {
  const isRoundComplete = ({ id, target }: CatchUp): boolean =>
    (leader.progress.get(id)?.readyIndex ?? 0) >= target;
  if (!leader.catchUps.some(isRoundComplete)) return;
  leader.catchUps = leader.catchUps.flatMap((catchUp) => {
    const { id, round, startedAt } = catchUp;
    if (!isRoundComplete(catchUp)) return [catchUp];
    if (state.now - startedAt < state.settings.electionMsMin) return [];
    return [startCatchUp(state, id, leader.progress.get(id)?.match ?? 0, round + 1)];
  });
}

/**
 * Returns true if a learner can become a voter without delaying commits: it has finished its
 * catch-up rounds, has been sent every committed entry, is ready to serve, and has replied recently.
 */
export function isCaughtUp(state: RaftState, leader: Leader, id: NodeId): boolean {
  const progress = leader.progress.get(id);
  const recently = state.now - state.settings.electionMsMin;
  return (
    progress !== undefined &&
    !leader.catchUps.some((catchUp) => catchUp.id === id) &&
    progress.mode === 'replicate' &&
    progress.next > state.commit &&
    (progress.readyIndex >= progress.match || progress.readyAt > recently) &&
    progress.lastContactAt > recently
  );
}

/** Returns true if a follower has not stored the entry at `index`, or its connection has failed. */
export function isBehind(leader: Leader, id: NodeId, index: Index): boolean {
  const progress = leader.progress.get(id);
  return progress !== undefined && (trustedMatch(progress) < index || progress.hasSendFailed);
}
