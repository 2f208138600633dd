/**
 * Removes jobs that are running (docs/queues.md#cancelling-a-job). Their handlers have yet to stop, so they
 * stay in their claims, and keep their turns, their keys and their part of `maxRunning`:
 *
 *     removeRunning ─► the worker reads `queue.lost` ─► it settles the job, or its lease ends ─► discard
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { keepKey } from '../groups/kept-keys.ts';
import { groupOf, type Job, setExtras } from '../job.ts';
import type { Queue } from '../queue.ts';
import { discardKeyEntry } from '../retention/discard.ts';
import { findRunTick } from '../runs/current-run.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import type { Claim } from '../tables/claims.ts';

/** Removes the jobs of a claim that are in `ids`, also from that set, and counts those not removed before. */
export function removeRunning(
  { queues }: QueueDatabase,
  queue: Queue,
  claim: Claim,
  ids: Set<number>,
): number {
  const jobs = claim.jobs.filter(({ id, extras }) => ids.delete(id) && !extras.isRemoved);
  if (jobs.length === 0) return 0;
  const { endedBytes } = queues;
  queues.countRunning(queue, claim, jobs, -1);
  for (const job of jobs) {
    if (job.extras.hasKey) moveKeyToLabel(queues, queue, job);
    keepKey(queues, job);
    setExtras(job, { isRemoved: true });
  }
  queues.countRunning(queue, claim, jobs, 1);
  queues.endedBytes = endedBytes;
  queues.claims.shrink(claim, claim.jobs);
  queues.awaited.onDiscarded(jobs);
  countRemovals(queues, claim.lease, jobs.length);
  return jobs.length;
}

/** Drops the schedule and the successor of a job, which are in the entry of its key. */
function moveKeyToLabel(queues: QueueStore, queue: Queue, job: Job): void {
  const entry = discardKeyEntry(queues, queue, job.id);
  const { key } = entry;
  const [keyBytes, groupBytes] = [Buffer.byteLength(key), job.labels?.[0]?.groupBytes ?? 0];
  job.labels = [{ queueId: queue.id, key, group: groupOf(job), keyBytes, groupBytes }];
  queue.keyBytes += keyBytes;
  // The reply to the take may not have been sent yet, and needs the tick.
  setExtras(job, { hasKey: false, tickAt: findRunTick(job, entry) });
}

/** Records that a lease has lost jobs, which ends the waits of its worker. */
export function countRemovals(queues: QueueStore, lease: number, count: number): void {
  const { claims, leasesWithRemovals } = queues;
  const worker = claims.findWorker(lease);
  if (worker) claims.updateWorker(lease, worker, { ...worker, removals: worker.removals + count });
  leasesWithRemovals.add(lease);
}

/** Implements `queue.lost` without its wait (lib/server/parked/repeated-reads.ts). */
export function readLost(
  { queues }: QueueDatabase,
  { queue: name, lease, ids }: ParsedOperation<'queue.lost'>,
): { readonly lost: readonly number[]; readonly removals: number } {
  const [queue, lost] = [queues.catalog.find(name), new Set(ids)];
  const seen = new Set<number>();
  for (const id of lost) {
    const claim = queue && !seen.has(id) ? queues.findJob(queue, id)?.claim : null;
    // Each claim is decoded once, for all its jobs.
    for (const job of claim?.jobs ?? []) {
      seen.add(job.id);
      if (claim?.lease === lease && !job.extras.isRemoved) lost.delete(job.id);
    }
  }
  return { lost: [...lost], removals: queues.claims.findWorker(lease)?.removals ?? 0 };
}
