import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { Job } from './job.ts';
import { NO_DETAILS } from './list-rows.ts';
import type { Queue } from './queue.ts';
import type { QueueDatabase } from './store.ts';

/** Returns the log time at which a delay has certainly passed, given that log time can lag. */
export function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

/**
 * Adds a run to the delayed jobs, or without a delay behind the ready jobs. It sets `readyAt`.
 *
 * @param isNew Whether the run has just got its IDs, which already put it behind the other jobs.
 */
export function schedule(
  { queues, now }: QueueDatabase,
  queue: Queue,
  run: Job,
  delayMs: number,
  isNew = false,
  unique: Uint8Array | null = null,
): void {
  const wallAt = queues.wallClock.timeAfter(now, delayMs);
  const details = wallAt > 0 || unique ? { wallAt, unique, reason: null } : NO_DETAILS;
  run.readyAt = timeAfter(now, delayMs);
  if (delayMs > 0) queues.lists.add(queue, 'delayed', run, details);
  else if (isNew || !queues.hasJobControl) queues.lists.add(queue, 'ready', run, details);
  else queues.lists.addLast(queue, run, details);
}
