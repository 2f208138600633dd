import type { Millis } from '../../raft/types.ts';

/** Clock drift is measured between the fastest replies of two such periods. */
const DRIFT_PERIOD_MS = 10_000;

/**
 * Measures how much longer than the first one a follower's reply has taken, for example because a busy
 * leader read it late. That part of a round trip says nothing about the queue in front of the follower.
 * As in LEDBAT, the offset between the two clocks cancels out in the difference of two transit times.
 */
export class ReplyDelay {
  /** The transit time that counts as no delay. */
  #referenceMs = Number.POSITIVE_INFINITY;
  #previousMinMs = Number.POSITIVE_INFINITY;
  #currentMinMs = Number.POSITIVE_INFINITY;
  #periodEnd: Millis = Number.NEGATIVE_INFINITY;

  /**
   * @param repliedAt the time on the follower's clock. The other times are on the leader's.
   * @returns the delay, which is negative for a reply that was faster than the first one.
   */
  measure(sentAt: Millis, repliedAt: Millis, now: Millis): Millis {
    const transitMs = now - repliedAt;
    if (Math.abs(transitMs - this.#referenceMs) > now - sentAt + DRIFT_PERIOD_MS) {
      // This is the first reply, or the follower has restarted with a new clock.
      this.#referenceMs = transitMs;
      this.#startPeriod(Number.POSITIVE_INFINITY, now);
    } else if (now >= this.#periodEnd) {
      // A follower's slow clock would hide a growing queue. A fast one only shrinks the window.
      this.#referenceMs += Math.max(0, this.#currentMinMs - this.#previousMinMs);
      this.#startPeriod(this.#currentMinMs, now);
    }
    this.#currentMinMs = Math.min(this.#currentMinMs, transitMs);
    // No reply waits for longer than its round trip.
    this.#referenceMs = Math.max(this.#referenceMs, transitMs - (now - sentAt));
    return transitMs - this.#referenceMs;
  }

  #startPeriod(previousMinMs: Millis, now: Millis): void {
    this.#previousMinMs = previousMinMs;
    this.#currentMinMs = Number.POSITIVE_INFINITY;
    this.#periodEnd = now + DRIFT_PERIOD_MS;
  }
}
