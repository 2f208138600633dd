/** The background work of queues, which clock entries do in pages. removal.ts removes and purges jobs. */

import { advanceGates } from '../groups/gates.ts';
import { holdBack } from '../groups/turns.ts';
import { restorePlace } from '../job.ts';
import type { Queue } from '../queue.ts';
import { moveNextSchedules } from '../repeat/kept-schedules.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { trimDeadLetters } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import { returnClaim } from '../settle/settle.ts';
import type { QueueDatabase } from '../store.ts';
import type { CleanupTask, LeaseEnd } from '../tables/cleanup-tasks.ts';
import { estimateWork } from '../tables/completed-jobs.ts';
import { findReadyList, weighRun } from '../tables/list-rows.ts';
import { COMPLETED_DEADLINE_ID, type WallDeadline } from '../tables/wall-clock.ts';
import { continueGroupPurge, dropIfPurged } from './group-purge.ts';

/**
 * The approximate number of jobs or runs that one entry handles for each kind of background work.
 * If work remains, the leader appends another clock entry at once.
 */
export const ROWS_PER_ENTRY = 1024;
/** The deadlines that one entry handles. Their jobs are scattered, so each costs several times as much as a row. */
export const DEADLINES_PER_ENTRY = 256;

/** Does the work that is due after a clock entry. */
export function advanceQueues(database: QueueDatabase): void {
  const { queues, now } = database;
  if (!queues.catalog.isUsed) return;
  queues.rules.retimeOlderJobs(database);
  advanceGates(database);
  // These jobs became due before any that the tasks return.
  if (queues.rules.hasClusterTime) promoteDueJobs(database);
  let budget = ROWS_PER_ENTRY;
  for (const task of queues.tasks.first(budget)) {
    budget -= runTask(database, task, budget);
    if (budget <= 0) break;
  }
  queues.rules.continueUpgrades(queues);
  if (!queues.rules.hasClusterTime) promoteDueJobs(database);
  queues.onceKeys.expire(now, ROWS_PER_ENTRY);
}

function promoteDueJobs(database: QueueDatabase): void {
  const { queues, now } = database;
  let budget = ROWS_PER_ENTRY;
  // The list does not change until `totals` is read again.
  for (const queue of queues.catalog.totals.delaying) {
    if (queue.dueAt > now || budget <= 0) return;
    // If the job that was due has been removed, the search for the next one is work too.
    budget -= Math.max(1, promoteDue(database, queue, budget));
  }
}

/** Makes up to `limit` due jobs of a queue ready, or held, and returns their number. */
export function promoteDue(database: QueueDatabase, queue: Queue, limit: number): number {
  const { queues, now } = database;
  if (queues.rules.hasOlderDueJobs(database)) return 0;
  queues.touch(queue);
  return queues.lists.removeDue(queue, now, limit, (row) => {
    if (dropIfPurged(database, queue, row)) return;
    const [{ run }, details] = [row, { ...row.details, wallAt: 0 }];
    queues.lists.remove(queue, row);
    restorePlace(run);
    if (!holdBack(database, queue, run, details))
      queues.lists.add(queue, findReadyList(run), run, details);
  });
}

/**
 * Removes the dead letters and completed jobs whose time has come.
 *
 * @param onJob Handles the deadline of a job, under the rules that have such deadlines.
 */
export function passWallDeadlines(
  database: QueueDatabase,
  onJob?: (deadline: WallDeadline) => void,
): void {
  const { queues } = database;
  let budget = ROWS_PER_ENTRY;
  for (const deadline of queues.wallClock.removeDue(queues.rules.wallDeadlinesPerEntry)) {
    const queue = queues.catalog.findById(deadline.queueId);
    if (queue && deadline.lastId === 0) {
      queue.trimAt = 0;
      budget -= trimDeadLetters(database, queue, budget);
      queues.touch(queue);
    } else if (queue && deadline.lastId === COMPLETED_DEADLINE_ID) {
      queue.trimCompletedAt = 0;
      budget -= trimCompleted(database, queue, budget);
      queues.catalog.touch(queue);
    } else onJob?.(deadline);
  }
}

/**
 * Returns the jobs of a lease that has ended.
 *
 * @param byClock One clock entry can expire many leases, so they share the budget of `advanceQueues`.
 */
export function onLeaseEnded(
  database: QueueDatabase,
  lease: number,
  end: LeaseEnd,
  byClock = false,
): void {
  const { queues } = database;
  const worker = queues.catalog.isUsed ? queues.claims.findWorker(lease) : null;
  if (worker === null) return;
  queues.claims.updateWorker(lease, worker, null);
  const task = { kind: end, target: lease };
  if (byClock) queues.tasks.add(task);
  else startTask(database, task);
}

/** Does the first part of a task, and leaves the rest to clock entries. */
export function startTask(database: QueueDatabase, task: CleanupTask): void {
  database.queues.tasks.add(task);
  runTask(database, task, ROWS_PER_ENTRY);
}

/** Works on a task, removes it if it is complete, and returns the part of `budget` that it used. */
export function runTask(database: QueueDatabase, task: CleanupTask, budget: number): number {
  const [{ queues }, { kind, target }] = [database, task];
  // These two end their tasks themselves, because requests work on them too.
  if (kind === 'group') continueGroupPurge(database, target);
  if (kind === 'schedules') moveNextSchedules(database, queues.catalog.findById(target) as Queue);
  if (kind === 'group' || kind === 'schedules') return budget;
  let used = 0;
  if (kind === 'lists') {
    const runs = queues.lists.removeAbandoned(target, budget);
    discard(database, null, runs);
    used = runs.reduce((sum, run) => sum + weighRun(run), 0);
  } else if (kind === 'completed') {
    used = queues.completed.removeAbandoned(target, budget);
  } else if (kind === 'onceKeys') {
    used = queues.onceKeys.removeOfQueue(target, budget);
  } else {
    const isOfQueue = kind === 'claims';
    const claims = isOfQueue
      ? queues.claims.firstOfQueue(target, budget)
      : queues.claims.firstOfLease(target, budget);
    for (const claim of claims) {
      // The jobs of a deleted queue are discarded, however their claim ends.
      returnClaim(database, claim, isOfQueue ? 'revoked' : kind);
      used += claim.jobs.length;
      if (!queues.catalog.findById(claim.queueId)?.deadLetterQueue) continue;
      // The notices of dead letters copy their values.
      used += estimateWork(
        0,
        claim.jobs.reduce((sum, { bytes }) => sum + bytes, 0),
      );
      if (used >= budget) break;
    }
  }
  if (used < budget) queues.tasks.remove(task);
  return Math.max(1, used);
}
