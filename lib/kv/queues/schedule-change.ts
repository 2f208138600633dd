/** Gives a repeating job another schedule, which affects only the later ticks. */
import { countDeliveries, findRunTick } from './current-run.ts';
import { type Job, setExtras } from './job.ts';
import type { JobOptions, KeyEntry, TickQuery } from './job-keys.ts';
import type { ListRow } from './list-rows.ts';
import type { Queue } from './queue.ts';
import { isUnplanned, scheduleTick, UNPLANNED } from './repetition.ts';
import { schedule } from './scheduling.ts';
import { type QueueDatabase, readWallTime } from './store.ts';

/** Returns whether a waiting job has a run that has begun, or that was due at `wallMs`. */
export function hasRunDue(
  database: QueueDatabase,
  { list, run }: ListRow,
  { tick }: KeyEntry,
  wallMs: number,
): boolean {
  if (isUnplanned(run)) return false;
  // A job is ready before its tick if the clock has been set back.
  const isEarly = list !== 'delayed' && tick > readWallTime(database);
  return countDeliveries(run) > 0 || run.extras.tickAt > 0 || tick <= wallMs || isEarly;
}

/** @param row The row from which `job` has just been removed. */
export function changeSchedule(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  job: Job,
  { repeat, publishedAt }: JobOptions,
): void {
  const { keys, lists, reasons } = database.queues;
  const entry = keys.read(job.id);
  const update = (changes: Partial<KeyEntry>): KeyEntry =>
    keys.update(queue, job.id, entry, { repeat, tick: publishedAt, plan: 0, ...changes });
  job.publishedAt = publishedAt;
  if (hasRunDue(database, row, entry, publishedAt)) {
    const tickAt = findRunTick(job, entry);
    setExtras(job, { tickAt });
    // The new schedule may have the same tick, which must not run twice.
    update({ tick: Math.max(publishedAt, tickAt) });
    lists.addInPlaceOf(queue, row, job);
    return;
  }
  reasons.clear(queue, job);
  if (isUnplanned(job) && (entry.query || entry.tick < publishedAt)) {
    // Only the leader can tell whether the old expression had a tick before the change.
    update({ plan: keys.allocatePlan(), query: findTickQuery(entry) });
    schedule(database, queue, job, UNPLANNED);
  } else scheduleTick(database, queue, job, update({}), publishedAt);
}

/** Returns what the leader must compute for an entry that waits for a plan. */
export function findTickQuery({ query, repeat, tick }: KeyEntry): TickQuery {
  return query ?? { ...(repeat as Omit<TickQuery, 'afterMs'>), afterMs: tick };
}
