/** The background work of queues, which clock entries do in pages. removal.ts removes and purges jobs. */

import { advanceGates } from '../groups/gates.ts';
import { holdBack } from '../groups/turns.ts';
import type { Queue } from '../queue.ts';
import { moveNextSchedules } from '../repeat/kept-schedules.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { trimDeadLetters } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import { returnClaim } from '../settle/settle.ts';
import type { QueueDatabase } from '../store.ts';
import type { CleanupTask, LeaseEnd } from '../tables/cleanup-tasks.ts';
import { estimateWork } from '../tables/completed-jobs.ts';
import { weighRun } from '../tables/job-lists.ts';
import { COMPLETED_DEADLINE_ID } from '../tables/wall-clock.ts';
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
  let budget = ROWS_PER_ENTRY;
  for (const task of queues.tasks.first(budget)) {
    budget -= runTask(database, task, budget);
    if (budget <= 0) break;
  }
  queues.rules.continueUpgrades(queues);
  advanceGates(database);
  promoteDueJobs(database);
  queues.onceKeys.expire(now, ROWS_PER_ENTRY);
}

function promoteDueJobs(database: QueueDatabase): void {
  const { queues, now } = database;
  let budget = ROWS_PER_ENTRY;
  // The list does not change until `totals` is read again.
  for (const queue of queues.catalog.totals.delaying) {
    if (queue.dueAt > now || budget <= 0) return;
    const promoted = queues.lists.promoteDue(
      queue,
      now,
      budget,
      (job, details) => holdBack(database, queue, job, details),
      (row) => dropIfPurged(database, queue, row),
    );
    // If the job that was due has been removed, the search for the next one is work too.
    budget -= Math.max(1, promoted);
    queues.touch(queue);
  }
}

/** Records the leader's wall clock, and makes the jobs ready whose time it has reached. */
export function advanceWallClock(database: QueueDatabase, wallMs: number): void {
  const { queues, now } = database;
  if (!queues.rules.followsWallClock) return;
  const { wallClock, catalog, locations, lists } = queues;
  wallClock.record(now, wallMs);
  let trimBudget = ROWS_PER_ENTRY;
  for (const { lastId, queueId } of wallClock.removeDue(queues.rules.wallDeadlinesPerEntry)) {
    const queue = catalog.findById(queueId);
    if (queue && lastId === 0) {
      queue.trimAt = 0;
      trimBudget -= trimDeadLetters(database, queue, trimBudget);
      queues.touch(queue);
      continue;
    }
    if (queue && lastId === COMPLETED_DEADLINE_ID) {
      queue.trimCompletedAt = 0;
      trimBudget -= trimCompleted(database, queue, trimBudget);
      catalog.touch(queue);
      continue;
    }
    const key = locations.findByLastId(lastId);
    const row = queue && key && lists.find(queue, key);
    // The job has been purged, and its rows are about to be removed.
    if (!queue || !row || dropIfPurged(database, queue, row)) continue;
    lists.remove(queue, row);
    const [run, details] = [
      { ...row.run, readyAt: now },
      { ...row.details, wallAt: 0 },
    ];
    if (!holdBack(database, queue, run, details)) lists.addLast(queue, run, details);
    queues.touch(queue);
  }
}

/** Returns the jobs of a lease that has ended. */
export function onLeaseEnded(database: QueueDatabase, lease: number, end: LeaseEnd): void {
  const { queues } = database;
  const worker = queues.catalog.isUsed ? queues.claims.findWorker(lease) : null;
  if (worker === null) return;
  queues.claims.updateWorker(lease, worker, null);
  const task = { kind: end, target: lease };
  // One clock entry can expire many leases, so they share the budget of `advanceQueues`.
  if (end === 'expired') queues.tasks.add(task);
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
