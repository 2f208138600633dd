/** Gives a repeating job another schedule, which affects only the later ticks. */

import { leaveGroups } from '../groups/turns.ts';
import { type Job, setExtras } from '../job.ts';
import type { Queue } from '../queue.ts';
import { countDeliveries, findRunTick } from '../runs/current-run.ts';
import { schedule } from '../runs/scheduling.ts';
import { type QueueDatabase, readWallTime } from '../store.ts';
import type { JobOptions, KeyEntry, OwedRun, TickQuery } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';
import { dueAt, findIntervalTick, isUnplanned, OWED_RUNS_MAX, startNextRun } from './repetition.ts';

/** Returns whether a waiting job has a run that has begun, or that may have been due at `wallMs`. */
export function hasRunDue(
  database: QueueDatabase,
  { list, run }: ListRow,
  { tick, query }: KeyEntry,
  wallMs: number,
): boolean {
  if (isUnplanned(run)) return query !== null;
  // A job is ready before its tick if the clock has been set back.
  const isEarly = list !== 'delayed' && tick > readWallTime(database);
  return countDeliveries(run) > 0 || run.extras.tickAt > 0 || tick <= wallMs || isEarly;
}

/** Gives `job`, which has just been removed from `row`, a new schedule. */
export function changeSchedule(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  job: Job,
  { repeat, publishedAt }: JobOptions,
): void {
  const { keys, lists, reasons } = database.queues;
  const entry = keys.read(job.id);
  // If there is no room, the runs that are already owed stand in for the missed tick.
  const owed = [...entry.owed, ...findMissedRuns(job, entry, publishedAt)].slice(0, OWED_RUNS_MAX);
  const update = (changes: Partial<KeyEntry>): KeyEntry =>
    keys.update(queue, job.id, entry, { repeat, tick: publishedAt, owed, ...changes });
  job.publishedAt = publishedAt;
  if (!hasRunDue(database, row, entry, publishedAt)) {
    reasons.clear(queue, job);
    leaveGroups(database, job);
    startNextRun(database, queue, job, update({}), publishedAt);
  } else if (isUnplanned(job)) {
    update({});
    lists.addInPlaceOf(queue, row, job);
  } else {
    const tickAt = findRunTick(job, entry);
    setExtras(job, { tickAt });
    // The new schedule may have the same tick, which must not run twice.
    keepRun(database, queue, row, job, update({ tick: Math.max(publishedAt, tickAt), plan: 0 }));
  }
}

/** Returns the run for the ticks of the old schedule that came after the start of its last run, if any. */
function findMissedRuns(job: Job, { repeat, tick }: KeyEntry, untilMs: number): readonly OwedRun[] {
  const { startedAt } = job.extras;
  const afterMs = Math.max(startedAt, tick);
  // A run that has not started will serve all the ticks before its start.
  if (repeat === null || afterMs >= untilMs || (startedAt === 0 && !isUnplanned(job))) return [];
  if ('cron' in repeat) return [{ ...repeat, afterMs, untilMs }];
  const tickAt = findIntervalTick(tick, repeat.every, afterMs);
  return tickAt <= untilMs ? [{ tickAt, refunds: 0 }] : [];
}

/** Returns a run to its place, but lets it wait no longer than until the first tick of the new schedule. */
function keepRun(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  job: Job,
  entry: KeyEntry,
): void {
  const { keys, lists } = database.queues;
  const repeat = row.list === 'delayed' ? entry.repeat : null;
  if (repeat && 'cron' in repeat)
    keys.update(queue, job.id, entry, { plan: keys.allocatePlan(), query: findTickQuery(entry) });
  const due = repeat && 'every' in repeat ? dueAt(database, entry.tick + repeat.every) : null;
  if (due && due.readyAt < job.readyAt) schedule(database, queue, job, due);
  else lists.addInPlaceOf(queue, row, job);
}

/** Returns what the leader must compute for an entry that waits for a plan. */
export function findTickQuery({ query, repeat, tick }: KeyEntry): TickQuery {
  return query ?? { ...(repeat as Omit<TickQuery, 'afterMs'>), afterMs: tick };
}
