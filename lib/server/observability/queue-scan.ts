import { setImmediate } from 'node:timers/promises';
import type { QueueSummary } from '../../protocol/client/queue-fields.ts';
import type { QueueHooks } from '../../storage/queue-hooks.ts';
import type { Clock } from '../common/clock.ts';

/** The most queues that get their own time series, or a row on the dashboard. */
export const SHOWN_QUEUES_MAX = 100;
/** The number of queues that a scan reads before it yields to the event loop. */
const PAGE_SIZE = 250;
/** A scrape must succeed even if the thread that has the database is blocked. */
const TIMEOUT_MS = 2000;
/** The result of a late scan must last until the next scrape, which may be a minute away. */
const RESULT_AGE_MS_MAX = 120_000;

/** A summary of all queues, whose size does not depend on their number. */
export type QueueOverview = {
  readonly count: number;
  /** The first queues by name. This choice is stable, so time series do not come and go. */
  readonly first: readonly QueueSummary[];
  /** For the queues not in `first`: the highest age in ms and share of `maxBytes`, and all dead letters. */
  readonly others: { readonly age: number; readonly usage: number; readonly dead: number };
  /** The queues with the oldest ready jobs, followed by those with the most jobs. */
  readonly busiest: readonly QueueSummary[];
};

/** Resolves to null if the node has no queues to read, as during a snapshot install. */
export type QueueReader = () => Promise<QueueOverview | null>;

/**
 * Reads all queues, on the thread that has the database.
 * @param getQueues Called for each page, because the database may be replaced or closed meanwhile.
 */
export async function scanQueues(
  getQueues: () => Pick<QueueHooks, 'list'> | undefined,
): Promise<QueueOverview | null> {
  const first: QueueSummary[] = [];
  const others = { age: 0, usage: 0, dead: 0 };
  let busiest: readonly QueueSummary[] = [];
  let count = 0;
  for (let from = ''; ; await setImmediate()) {
    const found = getQueues()?.list(from, PAGE_SIZE + 1);
    if (!found) return null;
    const page = found.slice(0, PAGE_SIZE);
    count += page.length;
    for (const queue of page) {
      if (first.length < SHOWN_QUEUES_MAX) first.push(queue);
      else {
        others.age = Math.max(others.age, queue.age);
        others.usage = Math.max(others.usage, queue.bytes / queue.maxBytes);
        others.dead += queue.dead;
      }
    }
    busiest = [...busiest, ...page]
      .sort((a, b) => b.age - a.age || countJobs(b) - countJobs(a))
      .slice(0, SHOWN_QUEUES_MAX);
    const next = found[PAGE_SIZE];
    if (!next) return { count, first, others, busiest };
    from = next.queue;
  }
}

function countJobs({ ready, running, delayed, dead }: QueueSummary): number {
  return ready + running + delayed + dead;
}

/**
 * Returns a reader whose concurrent callers share one scan. If the scan is late, they get the
 * previous result, because an overloaded node is the likeliest to have a backlog. If it fails, they
 * get null, so that the other metrics and the rest of the dashboard stay available.
 */
export function shareScans(clock: Pick<Clock, 'now' | 'after'>, scan: QueueReader): QueueReader {
  let current: Promise<QueueOverview | null> | null = null;
  let previous: QueueOverview | null = null;
  let finishedAt = Number.NEGATIVE_INFINITY;
  return async () => {
    current ??= new Promise((resolve) => {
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
    const overview = await current;
    return clock.now() - finishedAt > RESULT_AGE_MS_MAX ? null : overview;
  };
}
