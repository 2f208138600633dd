import type { Millis } from '../../raft/types.ts';

/** A timer that fires at least this late indicates that the process was paused. */
const MIN_PAUSE_MS = 100;
/** For this long after a pause, the pause is the likely cause of a lost leader. */
const PAUSE_RELEVANT_MS = 1000;

/**
 * Detects that this process was suspended or starved of CPU time. Peers appear unresponsive after
 * such a pause, so the log reports the pause instead of blaming them.
 */
export class PauseDetector {
  #durationMs = 0;
  #endedAt: Millis = Number.NEGATIVE_INFINITY;

  onTimerFired(lateMs: number, now: Millis): void {
    if (lateMs < MIN_PAUSE_MS) return;
    this.#durationMs = Math.round(lateMs);
    this.#endedAt = now;
  }

  /** Returns the duration of the latest pause, or 0 if there was no recent one. */
  recentPauseMs(now: Millis): number {
    return now - this.#endedAt < PAUSE_RELEVANT_MS ? this.#durationMs : 0;
  }
}
