/**
 * A job may end each process that runs it, and systemd gives up after five starts in 10 s. So only the first
 * two crashes of a directory in that time are reported, each after its delay. If further fatal jobs are
 * ready, they end the process during the second delay, and count before the first one returns again.
 */
const CRASHES = { periodMs: 10_000, delaysMs: [0, 400] };

/** The clock may have been set back, so a time shortly after `now` is recent too. */
export function isRecent(time: number, now: number): boolean {
  return Math.abs(now - time) < CRASHES.periodMs;
}

/** Returns whether to report the ended processes. Those that were noticed together are one crash. */
export function isReportDue(endTimes: readonly number[], now: number): boolean {
  const crashes = new Set(endTimes.filter((time) => isRecent(time, now)));
  const delayMs = CRASHES.delaysMs[Math.max(0, crashes.size - 1)] ?? Number.POSITIVE_INFINITY;
  return Math.abs(now - Math.max(...crashes)) >= delayMs;
}
