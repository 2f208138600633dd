import { CLOCK_STEP_MS } from '../../../raft/log-clock.ts';
import { holdBack } from '../groups/turns.ts';
import { groupOf, type Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import type { JobOptions } from '../tables/job-keys.ts';
import { type ListRow, NO_DETAILS } from '../tables/list-rows.ts';

/** The limit up to which a backoff doubles. If the backoff of a queue is longer, it stays the same. */
export const BACKOFF_MS_MAX = 3_600_000;

/** When a job becomes ready. `wallAt` is usually 0 (tables/wall-clock.ts). */
export type Due = Pick<JobOptions, 'readyAt' | 'wallAt'>;

/** Returns the time at which a period has certainly passed, although no clock entry precedes its start. */
export function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

/** It needs no margin, because the leader logs the time before each write that starts a delay. */
export function dueAfter(database: QueueDatabase, delayMs: number): Due {
  return database.queues.rules.dueAfter(database, delayMs);
}

export function hasPassed(database: QueueDatabase, due: Due): boolean {
  return database.queues.rules.resolveDue(database, due).readyAt <= database.now;
}

/** Returns whether clock entries have yet to reach jobs that are due. No job may join a group ahead of those. */
export function hasDueBacklog(database: QueueDatabase, { delayed, dueAt }: Queue): boolean {
  const { rules } = database.queues;
  if (delayed > 0 && dueAt <= database.now) return rules.hasClusterTime;
  return rules.hasOlderDueJobs(database);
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
  requested: Due,
  isNew = false,
  unique: Uint8Array | null = null,
): ListRow {
  const { queues, now } = database;
  const due = queues.rules.resolveDue(database, requested);
  const isDelayed = due.readyAt > now;
  const wallAt = isDelayed ? due.wallAt : 0;
  const details = wallAt > 0 || unique ? { wallAt, unique, reason: null } : NO_DETAILS;
  run.readyAt = isDelayed ? due.readyAt : now;
  if (isDelayed || (groupOf(run) !== null && hasDueBacklog(database, queue)))
    return queues.lists.add(queue, 'delayed', run, details);
  if (isNew) return queues.lists.add(queue, 'ready', run, details);
  return (
    holdBack(database, queue, run, details) ?? queues.rules.requeue(database, queue, run, details)
  );
}
