import type { Index, Millis } from '../../raft/types.ts';

/** Longer than a healthy follower lags, and than a client pauses between its attempts. */
const WAIT_MS = 1000;

/**
 * Remembers the entry that a new quorum must store before a membership change starts. That entry stays
 * the same while the change is retried, because a distant follower never reaches a moving commit index.
 */
export class CatchUpWait {
  #index: Index = 0;
  #startedAt: Millis = 0;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;

  /** Returns the index that the next attempt requires. */
  startAttempt(commit: Index, now: Millis): Index {
    if (now - this.#rejectedAt > WAIT_MS) [this.#index, this.#startedAt] = [commit, now];
    return this.#index;
  }

  /**
   * Returns whether the request should wait. Later attempts fail at once, so that the client reports
   * the reason instead of a timeout.
   */
  onRejected(now: Millis): boolean {
    this.#rejectedAt = now;
    return now - this.#startedAt < WAIT_MS;
  }

  reset(): void {
    this.#rejectedAt = Number.NEGATIVE_INFINITY;
  }
}
