import type { CleanupTask, LeaseEnd } from './cleanup-tasks.ts';
import { returnClaim } from './settle.ts';
import type { QueueDatabase, QueueStore } from './store.ts';

/**
 * The approximate number of jobs or runs that one entry handles for each kind of background work.
 * If work remains, the leader appends another clock entry at once.
 */
const ROWS_PER_ENTRY = 1024;

/** Does the work that is due after a clock entry. */
export function advanceQueues({ queues, now }: QueueDatabase): void {
  if (!queues.catalog.isUsed) return;
  let budget = ROWS_PER_ENTRY;
  for (const task of queues.tasks.first(budget)) {
    budget -= runTask(queues, task, budget);
    if (budget <= 0) break;
  }
  promoteDueJobs(queues, now);
  queues.onceKeys.expire(now, ROWS_PER_ENTRY);
}

function promoteDueJobs(queues: QueueStore, now: number): void {
  // The order of the catalog in memory differs between nodes, so the queues are sorted.
  const due = queues.catalog.totals.delaying
    .filter(({ dueAt }) => dueAt <= now)
    .sort((a, b) => a.dueAt - b.dueAt || a.id - b.id);
  let budget = ROWS_PER_ENTRY;
  for (const queue of due) {
    budget -= queues.lists.promoteDue(queue, now, budget);
    queues.touch(queue);
    if (budget <= 0) return;
  }
}

/** Returns the jobs of a lease that has ended. */
export function onLeaseEnded(queues: QueueStore, lease: number, end: LeaseEnd): void {
  if (!queues.catalog.isUsed || queues.claims.findWorker(lease) === null) return;
  queues.claims.removeWorker(lease);
  const task = { kind: end, target: lease };
  // One clock entry can expire many leases, so they share the budget of `advanceQueues`.
  if (end === 'expired') queues.tasks.add(task);
  else startTask(queues, task);
}

/** Does the first part of a task, and leaves the rest to clock entries. */
export function startTask(queues: QueueStore, task: CleanupTask): void {
  queues.tasks.add(task);
  runTask(queues, task, ROWS_PER_ENTRY);
}

/** Works on a task, removes it if it is complete, and returns the part of `budget` that it used. */
function runTask(queues: QueueStore, task: CleanupTask, budget: number): number {
  const { kind, target } = task;
  let used = 0;
  if (kind === 'lists') {
    const runs = queues.lists.removeAbandoned(target, budget);
    queues.values.remove(runs);
    used = runs.length;
  } else if (kind === 'onceKeys') {
    used = queues.onceKeys.removeOfQueue(target, budget);
  } else {
    const isOfQueue = kind === 'claims';
    const claims = isOfQueue
      ? queues.claims.firstOfQueue(target, budget)
      : queues.claims.firstOfLease(target, budget);
    for (const claim of claims) {
      // The jobs of a deleted queue are discarded, however their claim ends.
      returnClaim(queues, claim, isOfQueue ? 'revoked' : kind);
      used += claim.jobs.length;
    }
  }
  if (used < budget) queues.tasks.remove(task);
  return Math.max(1, used);
}
