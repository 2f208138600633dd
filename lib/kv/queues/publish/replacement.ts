/** Gives a job the value and the options of a later publish with the same key. */

import type { Repeat } from '../../../protocol/client/queue-operations.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { type Job, setExtras } from '../job.ts';
import type { Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import { scheduleTick } from '../repeat/repetition.ts';
import { changeSchedule } from '../repeat/schedule-change.ts';
import { resetRun } from '../runs/current-run.ts';
import { hasPassed, schedule } from '../runs/scheduling.ts';
import type { FoundJob, QueueDatabase, QueueStore } from '../store.ts';
import { type JobOptions, measureEntry } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';

/**
 * Prepares a job that has a label, but no group, for its replacement: the job gets a row of its own, and
 * its key an entry. Returns that row, or null if the job is running.
 */
export function moveKeyToEntry(queues: QueueStore, queue: Queue, found: FoundJob): ListRow | null {
  const [{ job, row, claim }, { key, keyBytes }] = [found, found.job.labels?.[0] as Label];
  // An entry counts as much as the label did.
  queue.keyBytes -= keyBytes;
  job.labels = null;
  if (key !== null) {
    queues.keys.add(queue, job.id, key, false);
    setExtras(job, { hasKey: true });
  }
  if (row) return queues.lists.replaceJob(queue, row, job);
  queues.claims.shrink(claim, claim.jobs);
  return null;
}

/**
 * Replaces a ready or delayed job. It keeps its crashes, because an application that publishes a job at
 * every start would otherwise be killed by it forever.
 */
export function replaceWaiting(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  value: Raw,
  options: JobOptions,
): void {
  const { lists, values, keys, reasons, rules } = database.queues;
  const { priority, maxAttempts, repeat, publishedAt } = options;
  lists.remove(queue, row);
  queue.bytes += value.bytes.length - (values.measure(row.run)[0] as number);
  const model = { ...row.run, bytes: 0, priority };
  setExtras(model, { maxAttempts });
  let entry = model.extras.hasKey ? keys.read(model.id) : null;
  // Declaring a schedule again must neither shift nor drop a tick.
  const keepsTick = repeat !== null && isSameRepeat(repeat, entry?.repeat ?? null);
  const isListed = repeat !== null && rules.indexesRepeatingJobs;
  const changesSchedule = !keepsTick && isListed && entry?.repeat != null;
  if (!keepsTick && !changesSchedule) {
    reasons.clear(queue, model);
    resetRun(model);
    database.queues.progress.clear(model);
    model.publishedAt = publishedAt;
    const changes = { repeat, tick: publishedAt, plan: 0, isListed, owed: [] };
    entry &&= keys.update(queue, model.id, entry, changes);
  }
  values.remove([row.run]);
  const [job] = values.add(model, [value]) as [Job];
  if (keepsTick || rules.keepsPlace(database, row, options)) lists.addInPlaceOf(queue, row, job);
  else if (changesSchedule) changeSchedule(database, queue, row, job, options);
  else if (entry?.repeat) scheduleTick(database, queue, job, entry, publishedAt);
  else schedule(database, queue, job, options, false, row.details.unique);
}

/** Returns whether a replaced job stays ready. It then keeps its place, or it might never reach the front. */
export function keepsPlace(database: QueueDatabase, row: ListRow, options: JobOptions): boolean {
  return !options.repeat && row.list !== 'delayed' && hasPassed(database, options);
}

/** Returns whether a repeating job, or its successor if it has one, already has this value and these options. */
export function isDeclaredAs(
  database: QueueDatabase,
  job: Job,
  value: Raw,
  options: JobOptions,
): boolean {
  if (options.repeat === null || !job.extras.hasKey) return false;
  const { keys, values } = database.queues;
  const { repeat, successor } = keys.read(job.id);
  const stored = successor ?? {
    repeat,
    priority: job.priority,
    maxAttempts: job.extras.maxAttempts,
  };
  if (stored.priority !== options.priority || stored.maxAttempts !== options.maxAttempts)
    return false;
  if (!isSameRepeat(options.repeat, stored.repeat)) return false;
  const { bytes } = successor ? values.readSuccessor(job.id) : (values.read([job])[0] as Raw);
  return Buffer.compare(bytes, value.bytes) === 0;
}

/** Stores the replacement of a running job, instead of any earlier one. */
export function setSuccessor(
  { keys, values }: QueueStore,
  queue: Queue,
  id: number,
  value: Raw,
  options: JobOptions,
): void {
  const { priority, maxAttempts, repeat, publishedAt, readyAt, wallAt } = options;
  const bytes = value.bytes.length;
  const successor = { priority, maxAttempts, repeat, publishedAt, readyAt, wallAt, bytes };
  const before = keys.read(id);
  const after = keys.update(queue, id, before, { successor });
  values.setSuccessor(id, value);
  const growth = bytes - (before.successor?.bytes ?? 0);
  queue.bytes += growth;
  queue.runningBytes += growth;
  queue.runningKeyBytes += measureEntry(after) - measureEntry(before);
}

/** Replaces a job that has just stopped running with its successor, if it has one. */
export function applySuccessor(database: QueueDatabase, queue: Queue, row: ListRow): void {
  const [{ keys, values }, { id, extras }] = [database.queues, row.run];
  const entry = extras.hasKey ? keys.read(id) : null;
  if (!entry?.successor) return;
  const value = values.readSuccessor(id);
  values.removeSuccessor(id);
  keys.update(queue, id, entry, { successor: null });
  queue.bytes -= entry.successor.bytes;
  replaceWaiting(database, queue, row, value, entry.successor);
}

function isSameRepeat(a: Repeat, b: Repeat | null): boolean {
  if (b === null) return false;
  if ('every' in a) return 'every' in b && a.every === b.every;
  return 'cron' in b && a.cron === b.cron && a.timeZone === b.timeZone;
}
