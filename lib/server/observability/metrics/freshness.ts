import type { RaftState } from '../../../raft/state/state.ts';
import type { Index, Millis } from '../../../raft/types.ts';

/** A longer gap between two samples means that this process was paused. */
const SAMPLE_GAP_MS_MAX = 1000;

/**
 * Measures how far the database lags behind the leader, in rounds: it notes the leader's commit
 * index, and waits until that is applied. The node's own log says nothing about what it has missed.
 */
export class Freshness {
  /** The database has everything that the leader had committed at this time. */
  freshAt: Millis = Number.NEGATIVE_INFINITY;
  #round: { readonly index: Index; readonly startedAt: Millis } | null = null;
  /** The time of the previous sample, unless the leader's commit index was unknown then. */
  #knownAt: Millis = Number.NEGATIVE_INFINITY;

  /** The caller must call this periodically. */
  sample(now: Millis, state: RaftState, applied: Index): void {
    const index = findLeaderCommit(state);
    // After a pause or an outage, a follower reads old heartbeats first.
    const isCurrent = state.status.role === 'leader' || now - this.#knownAt < SAMPLE_GAP_MS_MAX;
    this.#knownAt = index === null ? Number.NEGATIVE_INFINITY : now;
    this.#finishRound(applied);
    if (index === null || !isCurrent) return;
    this.#round ??= { index, startedAt: now };
    this.#finishRound(applied);
  }

  #finishRound(applied: Index): void {
    if (this.#round === null || applied < this.#round.index) return;
    this.freshAt = this.#round.startedAt;
    this.#round = null;
  }
}

/** Only a commit index in the current term covers everything that earlier leaders committed. */
function findLeaderCommit({ status, commit, leaderCommit }: RaftState): Index | null {
  if (status.role === 'leader') return status.hasCommitted ? commit : null;
  if (status.leader === null || leaderCommit.term !== status.term) return null;
  return Math.max(commit, leaderCommit.index);
}
