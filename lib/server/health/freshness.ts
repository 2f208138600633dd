import type { RaftState } from '../../raft/state/state.ts';
import type { Index, Millis } from '../../raft/types.ts';

/**
 * Measures how far a log or a database lags behind the leader, in rounds: it notes the leader's
 * commit index, and waits until that is reached. A lag in entries would depend on the write rate.
 */
export class LagMeter {
  /** Everything that the leader had committed at this time has been reached. */
  #freshAt: Millis = Number.NEGATIVE_INFINITY;
  #round: { readonly index: Index; readonly startedAt: Millis } | null = null;
  #lastRoundMs: Millis = Number.POSITIVE_INFINITY;
  /**
   * True once the rounds have stopped getting shorter. A node that has just started ends its first
   * round with a backlog of everything that was committed in the meantime.
   */
  hasSettled = false;

  /**
   * Returns the lag, which is Infinity until the first round ends. The caller must call this
   * periodically.
   *
   * @param commit the leader's current commit index, or null if it is unknown.
   */
  sample(now: Millis, commit: Index | null, reached: Index): Millis {
    this.#finishRound(now, reached);
    if (commit !== null) this.#round ??= { index: commit, startedAt: now };
    this.#finishRound(now, reached);
    return now - this.#freshAt;
  }

  #finishRound(now: Millis, reached: Index): void {
    if (this.#round === null || reached < this.#round.index) return;
    this.#freshAt = this.#round.startedAt;
    const roundMs = now - this.#freshAt;
    this.hasSettled ||= roundMs === 0 || roundMs >= this.#lastRoundMs;
    this.#lastRoundMs = roundMs;
    this.#round = null;
  }
}

/** Only a commit index in the current term covers everything that earlier leaders committed. */
export function findLeaderCommit({ status, commit, leaderCommit }: RaftState): Index | null {
  if (status.role === 'leader') return status.hasCommitted ? commit : null;
  if (status.leader === null || leaderCommit.term !== status.term) return null;
  return Math.max(commit, leaderCommit.index);
}
