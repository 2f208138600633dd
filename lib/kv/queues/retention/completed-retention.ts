/** Removes the completed jobs that exceed `keepCompleted` or whose space is needed, the oldest first. */
import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import {
  JOBS_PER_OPERATION_MAX,
  type KeepDead,
} from '../../../protocol/client/queue-operations.ts';
import { CLOCK_STEP_MS } from '../../../raft/log-clock.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { type CompletedRow, estimateWork, measureCompleted } from '../tables/completed-jobs.ts';
import { COMPLETED_DEADLINE_ID } from '../tables/wall-clock.ts';
import { AT_ONCE, TRIM_SLACK } from './dead-retention.ts';

/** Sets the limits of `keepCompleted`. A count of 0 removes the setting and the completed jobs. */
export function setKeepCompleted(queues: QueueStore, queue: Queue, { count, age }: KeepDead): void {
  if (count === 0) {
    purgeCompleted(queues, queue);
    queue.completedList = 0;
    queues.awaited.onHistoryDisabled(queue);
  } else if (queue.completedList === 0) {
    queue.completedList = queues.catalog.allocateNumber();
  }
  queue.keepCompletedCount = count === null ? 0 : count + 1;
  queue.keepCompletedAge = age === null ? 0 : age + 1;
}

/** Gives a queue an empty list of completed jobs, and returns the length of the old one. Clock entries remove its rows. */
export function purgeCompleted(queues: QueueStore, queue: Queue): number {
  const { completed, completedList } = queue;
  setDeadline(queues, queue, 0);
  if (completed === 0) return 0;
  queues.tasks.add({ kind: 'completed', target: completedList });
  queue.completedList = queues.catalog.allocateNumber();
  Object.assign(queue, { completed: 0, completedBytes: 0, completedExcess: 0 });
  queues.catalog.touch(queue);
  return completed;
}

/** Applies the limits afresh, because they or the oldest completed job may have changed. */
export function retrimCompleted(database: QueueDatabase, queue: Queue, budget = TRIM_SLACK): void {
  setDeadline(database.queues, queue, 0);
  trimCompleted(database, queue, budget);
}

/** Starts to remove all but the newest `keep` completed jobs. */
export function trimToCount(
  database: QueueDatabase,
  { queue: name, keep }: ParsedOperation<'queue.trim'>,
): { readonly trimmed: number } {
  const queue = database.queues.catalog.find(name);
  if (queue === null) return { trimmed: 0 };
  const trimmed = Math.max(0, queue.completed - keep);
  queue.completedExcess = Math.max(queue.completedExcess, trimmed);
  trimCompleted(database, queue, JOBS_PER_OPERATION_MAX);
  return { trimmed };
}

/** Removes about `budget` jobs at most, and returns the part of it that it used. It sets a deadline for the rest. */
export function trimCompleted(database: QueueDatabase, queue: Queue, budget: number): number {
  if (queue.completed === 0) return 0;
  const lacksDeadline = queue.keepCompletedAge > 0 && queue.trimCompletedAt === 0;
  if (!lacksDeadline && !exceedsLimits(queue, 0, 0)) return 0;
  const { queues } = database;
  let [used, deadline] = [0, AT_ONCE];
  while (deadline === AT_ONCE && used < budget) {
    const row = queues.completed.findOldest(queue);
    if (row === null) break;
    const expiresAt = findExpiry(queue, row);
    const isExpired = expiresAt > 0 && expiresAt <= queues.wallClock.recordedMs;
    const count = isExpired ? row.jobs.length : countExcess(queue, row);
    if (count > 0) queues.completed.shift(queue, row, count);
    used += estimateWork(Math.max(1, count), row.jobs[0]?.result?.length ?? 0);
    if (count < row.jobs.length) deadline = expiresAt;
  }
  setDeadline(queues, queue, queue.completed === 0 ? 0 : deadline);
  queues.catalog.touch(queue);
  return used;
}

/** Returns when a row expires, or 0 if never. The time is rounded up, so that many rows share a clock entry. */
function findExpiry({ keepCompletedAge }: Queue, { completedAt }: CompletedRow): number {
  if (keepCompletedAge === 0) return 0;
  return Math.max(
    AT_ONCE,
    Math.ceil((completedAt + keepCompletedAge - 1) / CLOCK_STEP_MS) * CLOCK_STEP_MS,
  );
}

/** Returns how many jobs of the oldest row must go for the number or the size of the completed jobs. */
function countExcess(queue: Queue, { jobs }: CompletedRow): number {
  let bytes = 0;
  for (const [count, completed] of jobs.entries()) {
    if (!exceedsLimits(queue, count, bytes)) return count;
    bytes += measureCompleted(completed);
  }
  return jobs.length;
}

function exceedsLimits(queue: Queue, removed: number, removedBytes: number): boolean {
  const { completed, completedBytes, completedExcess, keepCompletedCount } = queue;
  if (keepCompletedCount > 0 && completed - removed >= keepCompletedCount) return true;
  return removed < completedExcess || queue.bytes + completedBytes - removedBytes > queue.maxBytes;
}

function setDeadline({ wallClock }: QueueStore, queue: Queue, wallAt: number): void {
  wallClock.move(queue.id, COMPLETED_DEADLINE_ID, queue.trimCompletedAt, wallAt);
  queue.trimCompletedAt = wallAt;
}
