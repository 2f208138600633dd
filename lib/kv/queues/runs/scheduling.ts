import { CLOCK_STEP_MS } from '../../../raft/log-clock.ts';
import { holdBack } from '../groups/turns.ts';
import type { Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import type { JobOptions } from '../tables/job-keys.ts';
import { type ListRow, NO_DETAILS } from '../tables/job-lists.ts';

/** The limit up to which a backoff doubles. If the backoff of a queue is longer, it stays the same. */
export const BACKOFF_MS_MAX = 3_600_000;

/** When a job becomes ready. */
export type Due = Pick<JobOptions, 'readyAt' | 'wallAt'>;

/** Returns the log time at which a delay has certainly passed, given that log time can lag. */
export function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

export function dueAfter({ queues, now }: QueueDatabase, delayMs: number): Due {
  return { readyAt: timeAfter(now, delayMs), wallAt: queues.wallClock.timeAfter(now, delayMs) };
}

/**
 * Gives `due` the log time of the first delayed job that is due at the same time on the wall clock. The
 * offset between the two clocks varies from entry to entry, which would reorder the jobs that name one time.
 */
export function alignWithFirstJob({ queues }: QueueDatabase, due: Due): Due {
  const first = due.wallAt > 0 ? queues.wallClock.findFirstJob(due.wallAt) : null;
  const queue = first && queues.catalog.findById(first.queueId);
  const key = first && queues.locations.findByLastId(first.lastId);
  const row = queue && key && queues.lists.find(queue, key);
  return row ? { ...due, readyAt: row.run.readyAt } : due;
}

export function hasPassed({ queues, now }: QueueDatabase, { readyAt, wallAt }: Due): boolean {
  return readyAt <= now || (wallAt > 0 && wallAt <= (queues.wallClock.estimate(now) ?? 0));
}

/** Returns the delay after the given number of failures. */
export function backoffMs({ backoff }: Queue, failures: number): number {
  const doubled = backoff * 2 ** Math.min(failures - 1, 32);
  return Math.min(doubled, Math.max(backoff, BACKOFF_MS_MAX));
}

/**
 * Adds a run to the delayed jobs, or behind the ready jobs if its time has passed. It sets `readyAt`.
 *
 * @param isNew Whether the run has just got its IDs, which already put it behind the other jobs,
 * and has any turns that it needs.
 */
export function schedule(
  database: QueueDatabase,
  queue: Queue,
  run: Job,
  due: Due,
  isNew = false,
  unique: Uint8Array | null = null,
): ListRow {
  const { queues, now } = database;
  const isDelayed = !hasPassed(database, due);
  const wallAt = isDelayed ? due.wallAt : 0;
  const details = wallAt > 0 || unique ? { wallAt, unique, reason: null } : NO_DETAILS;
  run.readyAt = isDelayed ? due.readyAt : now;
  if (isDelayed) return queues.lists.add(queue, 'delayed', run, details);
  if (isNew) return queues.lists.add(queue, 'ready', run, details);
  return (
    holdBack(database, queue, run, details) ?? queues.rules.requeue(database, queue, run, details)
  );
}
