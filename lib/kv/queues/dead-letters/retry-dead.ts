import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import { type Job, setExtras } from '../job.ts';
import type { Queue } from '../queue.ts';
import { moveSchedules } from '../repeat/kept-schedules.ts';
import { OWED_RUNS_MAX, runEarly } from '../repeat/repetition.ts';
import { hasRunDue } from '../repeat/schedule-change.ts';
import { discard } from '../retention/discard.ts';
import { clearInterruptions, countDeliveries, refundAttempts } from '../runs/current-run.ts';
import { dueAfter, schedule } from '../runs/scheduling.ts';
import { type FoundJob, type QueueDatabase, type QueueStore, readWallTime } from '../store.ts';
import { findIndexPosition } from '../tables/job-groups.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';
import { rowKey } from '../tables/rows.ts';

/** Returns up to `limit` dead letters of a queue or of one group, by ascending ID from `from`. */
export function listDead(
  { lists, groups }: QueueStore,
  queue: Queue,
  { group, from }: Pick<ParsedOperation<'queue.dead'>, 'group' | 'from'>,
  limit: number,
): readonly ListRow[] {
  if (group === null) return lists.listDead(queue, from, limit);
  const after = findIndexPosition('dead', { id: Math.max(0, from - 1), readyAt: 0 });
  const ids = groups.listIndexed(queue, group.text, after, limit);
  return ids.map((id) => lists.find(queue, rowKey('dead', [queue.lists, id])) as ListRow);
}

/**
 * Makes dead letters ready again, with all their attempts. Without `ids` it handles one page, and
 * `next` is the `from` of the next page.
 */
export function retryDead(
  database: QueueDatabase,
  command: ParsedOperation<'queue.retry'>,
):
  | { readonly retried: number; readonly next: number | null; readonly superseded?: number }
  | ErrorReply {
  const { queues } = database;
  const error = queues.rules.findUpgradeError(queues, command);
  if (error) return error;
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return { retried: 0, next: null };
  const ids =
    command.ids ??
    listDead(queues, queue, command, JOBS_PER_OPERATION_MAX + 1).map(({ run }) => run.id);
  let [retried, superseded] = [0, 0];
  for (const id of new Set(ids.slice(0, JOBS_PER_OPERATION_MAX))) {
    const row = queues.lists.find(queue, rowKey('dead', [queue.lists, id]));
    if (row === null || queues.purges.covers(row.run, row)) continue;
    if (retry(database, queue, row)) retried += 1;
    else superseded += 1;
  }
  queues.touch(queue);
  const next = ids[JOBS_PER_OPERATION_MAX] ?? null;
  return superseded > 0 ? { retried, next, superseded } : { retried, next };
}

/** Retries a dead letter, unless a later job has had its key: an older value must not run after a newer one. */
function retry(database: QueueDatabase, queue: Queue, row: ListRow): boolean {
  const { queues } = database;
  const [{ id }, key] = [row.run, queues.keys.findKey(row.run)];
  if (key === null || queues.keys.findId(queue.id, key) === id) {
    queues.lists.remove(queue, row);
    const job = { ...row.run };
    refundAttempts(database, job, job.attempts);
    clearInterruptions(job);
    setExtras(job, { failedAt: 0, deathNumber: 0, isUnforwarded: false });
    schedule(database, queue, job, dueAfter(database, 0));
    return true;
  }
  // A repeating job makes up for its failed run itself.
  moveSchedules(database, queue, [queues.keys.findId(queue.id, key)]);
  const holder = queues.findKeyHolder(queue, key);
  const entry = holder?.job.extras.hasKey ? queues.keys.read(holder.job.id) : null;
  if (!holder || !entry?.repeat) return false;
  return queues.rules.retryRun(database, queue, row, holder, entry);
}

/** Replaces a dead letter with another run of its repeating job. Returns false if that is not possible. */
export function retryRun(
  database: QueueDatabase,
  queue: Queue,
  dead: ListRow,
  { job, row }: Pick<FoundJob, 'job' | 'row'>,
  entry: KeyEntry,
): boolean {
  if (!canRepeat(dead.run, job, entry)) return false;
  database.queues.lists.remove(queue, dead);
  discard(database, queue, [dead.run]);
  // A copy from before cluster version 8 has no tick, so the time of its failure identifies the run.
  const { tickAt, failedAt } = dead.run.extras;
  const run = { tickAt: tickAt || failedAt, refunds: countDeliveries(dead.run) };
  const startedAt = readWallTime(database);
  if (row === null || hasRunDue(database, row, entry, startedAt))
    database.queues.keys.update(queue, job.id, entry, { owed: [...entry.owed, run] });
  else runEarly(database, queue, row, entry, { ...run, startedAt });
  return true;
}

/** Returns whether a dead letter is a run of a repeating job, and `job` has room for that run. */
function canRepeat({ id, extras }: Job, job: Job, { successor, owed }: KeyEntry): boolean {
  const isOlderCopy = id > job.id && extras.startedAt === 0;
  const willEnd = successor?.repeat === null;
  return (extras.tickAt > 0 || isOlderCopy) && !willEnd && owed.length < OWED_RUNS_MAX;
}
