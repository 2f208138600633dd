/** Applies the ticks of cron expressions that the leader has computed (repetition.ts). */
import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { setExtras } from '../job.ts';
import { schedule } from '../publish/scheduling.ts';
import type { Queue } from '../queue.ts';
import { type QueueDatabase, readWallTime } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import { type FoundJob, findJob } from '../tables/lookup.ts';
import { startNextRun } from './owed-runs.ts';
import { dueAt, isFromWrongClock, isUnplanned, scheduleTick, waitForTick } from './repetition.ts';

/** It skips a serial whose job has been planned, replaced or removed. */
export function planTicks(
  database: QueueDatabase,
  { serials, times }: ParsedOperation<'queue.plan'>,
): { readonly planned: number } {
  const { queues } = database;
  let planned = 0;
  for (const [i, serial] of serials.entries()) {
    const id = queues.keys.findUnplanned(serial);
    if (id === null) continue;
    const entry = queues.keys.read(id);
    const queue = queues.catalog.findById(entry.queueId);
    const found = queue && findJob(queues, queue, id);
    // The job has been purged, and its rows are about to be removed.
    if (!queue || !found) continue;
    const apply = isUnplanned(found.job) ? startWaiting : shortenBackoff;
    apply(database, queue, found, entry, times[i] as number);
    queues.touch(queue);
    planned += 1;
  }
  return { planned };
}

function startWaiting(
  database: QueueDatabase,
  queue: Queue,
  { job, row }: FoundJob,
  entry: KeyEntry,
  tick: number,
): void {
  if (row) database.queues.lists.remove(queue, row);
  if (entry.query && tick <= Number(entry.query.untilMs)) {
    setExtras(job, { tickAt: tick });
    waitForTick(database, queue, job, entry, entry.tick, readWallTime(database));
  } else if (entry.query) startNextRun(database, queue, job, entry, job.extras.startedAt);
  else if (isFromWrongClock(database, entry.tick)) {
    scheduleTick(database, queue, job, entry, entry.tick);
  } else waitForTick(database, queue, job, entry, tick);
}

function shortenBackoff(
  database: QueueDatabase,
  queue: Queue,
  { job, row }: FoundJob,
  entry: KeyEntry,
  tick: number,
): void {
  const [{ keys, lists }, due] = [database.queues, dueAt(database, tick)];
  keys.update(queue, job.id, entry, { plan: 0 });
  if (row?.list !== 'delayed' || due.readyAt >= job.readyAt) return;
  lists.remove(queue, row);
  schedule(database, queue, job, due);
}
