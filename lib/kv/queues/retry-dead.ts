import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { countDeliveries, refundAttempts } from './current-run.ts';
import { clearInterruptions } from './interruptions.ts';
import { type Job, setExtras } from './job.ts';
import type { ListRow } from './list-rows.ts';
import { findKeyHolder } from './lookup.ts';
import type { Queue } from './queue.ts';
import { runEarly } from './repetition.ts';
import { rowKey } from './rows.ts';
import { hasRunDue } from './schedule-change.ts';
import { dueAfter, schedule } from './scheduling.ts';
import { isEnabled, type QueueDatabase, readWallTime } from './store.ts';

/**
 * Makes dead letters ready again, with all their attempts. Without `ids` it handles one page, and
 * `next` is the `from` of the next page.
 */
export function retryDead(
  database: QueueDatabase,
  command: ParsedOperation<'queue.retry'>,
): { readonly retried: number; readonly next: number | null; readonly superseded?: number } {
  const { queues } = database;
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return { retried: 0, next: null };
  const ids =
    command.ids ??
    queues.lists.listDead(queue, command.from, JOBS_PER_OPERATION_MAX + 1).map(({ run }) => run.id);
  let [retried, superseded] = [0, 0];
  for (const id of new Set(ids.slice(0, JOBS_PER_OPERATION_MAX))) {
    const row = queues.lists.find(queue, rowKey('dead', [queue.lists, id]));
    if (row === null) continue;
    if (retry(database, queue, row)) retried += 1;
    else superseded += 1;
  }
  queues.touch(queue);
  const next = ids[JOBS_PER_OPERATION_MAX] ?? null;
  return superseded > 0 ? { retried, next, superseded } : { retried, next };
}

/** Returns false if a later job has had the key, because an older value must not run after a newer one. */
function retry(database: QueueDatabase, queue: Queue, row: ListRow): boolean {
  const { queues } = database;
  const { id, extras } = row.run;
  const key = extras.hasKey ? queues.keys.read(id).key : null;
  if (key === null || queues.keys.findId(queue.id, key) === id) {
    queues.lists.remove(queue, row);
    const job = { ...row.run };
    refundAttempts(database, job, job.attempts);
    clearInterruptions(job);
    setExtras(job, { failedAt: 0, deathNumber: 0 });
    schedule(database, queue, job, dueAfter(database, 0));
    return true;
  }
  // A repeating job makes up for its failed run itself.
  const waiting = findKeyHolder(queues, queue, key)?.row;
  const entry = waiting && queues.keys.read(waiting.run.id);
  if (!waiting || !entry?.repeat) return false;
  if (isEnabled(database, 'runTicks')) {
    const [tickAt, startedAt] = [findFailedTick(row.run, waiting.run), readWallTime(database)];
    // The job has room for one run, and the dead letter is the only record of the other.
    if (tickAt === 0 || entry.query || hasRunDue(database, waiting, entry, startedAt)) return false;
    setExtras(waiting.run, { tickAt, startedAt, refunds: countDeliveries(row.run) });
  }
  queues.lists.remove(queue, row);
  queues.discard(queue, [row.run]);
  runEarly(database, queue, waiting, entry);
  return true;
}

/** Returns the tick of a dead letter, or 0 if it is not a run of a repeating job. */
function findFailedTick({ id, publishedAt, extras }: Job, repeating: Job): number {
  // A copy from before cluster version 8 has no tick, so the time of its failure identifies the run.
  const isOlderCopy = id > repeating.id && publishedAt === repeating.publishedAt;
  return extras.tickAt || (isOlderCopy ? extras.failedAt : 0);
}
