import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import type { Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import { moveSchedules } from '../repeat/kept-schedules.ts';
import { isUnplanned, runEarly } from '../repeat/repetition.ts';
import { hasRunDue } from '../repeat/schedule-change.ts';
import { dueAfter, schedule } from '../runs/scheduling.ts';
import { type QueueDatabase, readWallTime } from '../store.ts';
import type { ListRow } from '../tables/list-rows.ts';

/** Makes delayed jobs ready, behind the other jobs of their priority. It skips all other IDs. */
export function promoteJobs(
  database: QueueDatabase,
  { op, queue: name, ids }: ParsedOperation<'queue.promote'>,
): { readonly promoted: number } | ErrorReply {
  const { queues } = database;
  const error = queues.rules.findUpgradeError(queues, { op });
  if (error) return error;
  const queue = queues.catalog.find(name);
  if (queue === null) return { promoted: 0 };
  moveSchedules(database, queue, ids);
  let promoted = 0;
  for (const id of ids) {
    const found = queues.findJob(queue, id);
    if (found?.row?.list === 'delayed' && promote(database, queue, found.row, found.job))
      promoted += 1;
  }
  queues.touch(queue);
  return { promoted };
}

function promote(database: QueueDatabase, queue: Queue, row: ListRow, job: Job): boolean {
  const [{ keys, lists }, wallMs] = [database.queues, readWallTime(database)];
  const entry = job.extras.hasKey ? keys.read(job.id) : null;
  if (entry?.repeat && !hasRunDue(database, row, entry, wallMs)) {
    // The extra run has a tick of its own, so that a handler can distinguish it from the scheduled one.
    runEarly(database, queue, row, entry, { tickAt: wallMs, startedAt: wallMs });
    return true;
  }
  // The leader is about to log whether a replaced schedule owes a run, which must not be lost.
  if (isUnplanned(job)) return false;
  // It is due already, and keeps its place among the jobs that clock entries have yet to reach.
  if (job.readyAt <= database.now && database.queues.rules.hasClusterTime) return true;
  lists.removeJob(queue, row, job.id);
  schedule(database, queue, job, dueAfter(database, 0), false, row.details.unique);
  return true;
}
