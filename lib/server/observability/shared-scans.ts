import type { Clock } from '../common/clock.ts';
import type { QueueOverview, QueueReader } from './queue-scan.ts';

/** A scrape must succeed even if the thread that has the database is blocked. */
const TIMEOUT_MS = 2000;
/** The result of a late scan must last until the next scrape, which may be a minute away. */
const RESULT_AGE_MS_MAX = 120_000;

/**
 * Returns a reader whose concurrent callers share one scan. If the scan is late, they get the
 * previous result, because an overloaded node is the likeliest to have a backlog. If it fails, they
 * get null, so that the other metrics and the rest of the dashboard stay available.
 */
export function shareScans(clock: Pick<Clock, 'now' | 'after'>, scan: QueueReader): QueueReader {
  let current: Promise<QueueOverview | null> | null = null;
  let previous: QueueOverview | null = null;
  let finishedAt = Number.NEGATIVE_INFINITY;
  const start = (): Promise<QueueOverview | null> =>
    new Promise((resolve) => {
      const cancelTimer = clock.after(TIMEOUT_MS, () => resolve(previous));
      const finish = (overview: QueueOverview | null): void => {
        cancelTimer();
        current = null;
        previous = overview;
        finishedAt = clock.now();
        resolve(overview);
      };
      scan().then(finish, () => finish(null));
    });
  return async () => {
    current ??= start();
    const overview = await current;
    return clock.now() - finishedAt > RESULT_AGE_MS_MAX ? null : overview;
  };
}
