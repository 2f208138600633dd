/**
 * A repeating job runs one tick at a time. The runs that its schedule cannot produce wait in its entry:
 * the retries of dead letters, and the ticks that were due when the schedule was changed.
 */
import { type Job, setExtras } from '../job.ts';
import { dueAfter, schedule } from '../publish/scheduling.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';
import { UNPLANNED } from './repetition.ts';

/** Bounds the entry, which is rewritten for each run. */
export const OWED_RUNS_MAX = 32;

/**
 * Gives a job that is in no list its next run.
 *
 * @param startedAt The schedule continues from this time once nothing is owed.
 */
export function startNextRun(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  startedAt: number,
): ListRow {
  const [{ keys, rules }, [next, ...owed]] = [database.queues, entry.owed];
  setExtras(job, { startedAt: next ? startedAt : 0 });
  if (next === undefined) return rules.scheduleNextRun(database, queue, job, entry, startedAt);
  if ('cron' in next) {
    keys.update(queue, job.id, entry, { owed, plan: keys.allocatePlan(), query: next });
    return schedule(database, queue, job, UNPLANNED);
  }
  keys.update(queue, job.id, entry, { owed, plan: 0 });
  setExtras(job, next);
  return schedule(database, queue, job, dueAfter(database, 0));
}
