import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import {
  JOBS_PER_OPERATION_MAX,
  type JobState,
} from '../../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import { findUpgradeError } from '../compat/location-upgrade.ts';
import { purgeCompleted, retrimCompleted } from '../completed/completed-retention.ts';
import { setDeadline } from '../dead-letters/retention.ts';
import type { Job } from '../job.ts';
import { PRIORITY_FIELDS, type Queue } from '../queue.ts';
import { detachJobs } from '../settle/settle.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import type { Claim } from '../tables/claims.ts';
import { LANES } from '../tables/list-rows.ts';
import { findJob, findKeyHolder } from '../tables/lookup.ts';
import { startTask } from './cleanup.ts';

/** Removes jobs in any state. An ID or a key that the queue does not have is skipped. */
export function removeJobs(
  database: QueueDatabase,
  { op, queue: name, ids, key }: ParsedOperation<'queue.remove'>,
): { readonly removed: number } | ErrorReply {
  const { queues } = database;
  const error = findUpgradeError(queues, op);
  if (error) return error;
  const queue = queues.catalog.find(name);
  if (queue === null) return { removed: 0 };
  const holder = key && findKeyHolder(queues, queue, key.text);
  const pending = new Set(holder ? [holder.job.id] : ids);
  const waiting: Job[] = [];
  let removed = 0;
  for (const id of pending) {
    const found = findJob(queues, queue, id);
    // All the named jobs of a claim go at once, so that its row is rewritten only once.
    if (found?.claim) removed += removeRunning(queues, queue, found.claim, pending);
    else if (found) {
      queues.lists.removeJob(queue, found.row, id);
      queues.discard(queue, [found.job]);
      waiting.push(found.job);
      removed += 1;
    } else {
      const completed = queues.completed.remove(queue, id);
      if (completed === null) continue;
      waiting.push(completed);
      removed += 1;
    }
  }
  queues.rules.eraseValues(database, waiting);
  retrimCompleted(database, queue);
  queues.touch(queue);
  return { removed };
}

/** Removes the jobs of a claim that are in `ids`, also from that set, and returns their number. */
export function removeRunning(
  queues: QueueStore,
  queue: Queue,
  claim: Claim,
  ids: Set<number>,
): number {
  const jobs = detachJobs(queues, queue, claim, ids);
  queues.discard(queue, jobs);
  return jobs.length;
}

/**
 * Removes one page of the jobs in a state. Unlike `purgeAll`, it cannot leave the rows to a later
 * task, because the size of a single state is known only by reading them.
 */
export function purgeState(
  queues: QueueStore,
  queue: Queue,
  state: Exclude<JobState, 'completed'>,
): { readonly purged: number; readonly remaining: number } {
  let purged = 0;
  if (state === 'running') {
    for (const claim of queues.claims.firstOfQueue(queue.id, JOBS_PER_OPERATION_MAX))
      purged += removeRunning(queues, queue, claim, new Set(claim.jobs.map(({ id }) => id)));
  }
  for (const lane of state === 'running' ? [] : LANES[state]) {
    for (const row of queues.lists.first(queue, lane, JOBS_PER_OPERATION_MAX - purged)) {
      queues.lists.shift(queue, row, row.run.count);
      queues.discard(queue, [row.run]);
      purged += row.run.count;
    }
  }
  queues.touch(queue);
  return { purged, remaining: countState(queue, state) };
}

export function countState(queue: Pick<Queue, JobState | 'isolated'>, state: JobState): number {
  return queue[state] + (state === 'ready' ? queue.isolated : 0);
}

/** Gives a queue new, empty lists, and returns the number of jobs in the old ones. */
export function purgeAll(database: QueueDatabase, queue: Queue): number {
  const { queues } = database;
  const { lists, ready, isolated, delayed, dead } = queue;
  Object.assign(queue, { ready: 0, isolated: 0, delayed: 0, dead: 0, dueAt: 0 });
  Object.assign(queue, { reasonBytes: 0, uniqueBytes: 0, readyFrom: [], oldestAt: null });
  Object.assign(queue, { waitingSuspects: 0, crashed: 0, datedDead: 0, deadFrom: null });
  for (const field of PRIORITY_FIELDS) queue[field] = 0;
  queue.lists = queues.catalog.allocateNumber();
  queue.bytes = queue.runningBytes;
  queue.retryReasonBytes = queue.runningReasonBytes;
  queue.keyBytes = queue.runningKeyBytes;
  queue.repeating = queue.runningRepeating;
  setDeadline(queues, queue, 0);
  queues.touch(queue);
  startTask(database, { kind: 'lists', target: lists });
  return ready + isolated + delayed + dead + purgeCompleted(queues, queue);
}
