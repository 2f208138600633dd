import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { TakePreview } from '../../storage/queue-hooks.ts';
import { leaseExpired } from '../stored-errors.ts';
import type { Worker } from './claims.ts';
import { outdatedSerial } from './errors.ts';
import { type Job, sliceRun } from './job.ts';
import { findPriorityLanes, ISOLATED_LANE, type Lane } from './list-rows.ts';
import type { Queue } from './queue.ts';
import type { QueueDatabase, QueueStore } from './store.ts';

/** The values of one claim stay within this size, unless the first one alone exceeds it. */
export const CLAIM_BYTES_MAX = 1 << 20;

/**
 * Moves ready jobs into a new claim. The result names only the claim, because a session caches it.
 * The node adds the jobs when it replies (`QueueHooks.readClaim`).
 *
 * @param id The ID for the claim.
 */
export function take(
  { queues, state }: QueueDatabase,
  { queue: name, lease, limit, serial }: ParsedOperation<'queue.take'>,
  id: number,
): { readonly claim: number | null } | ErrorReply {
  if (!state.leases.find(lease)) return leaseExpired(lease);
  const worker = queues.claims.findWorker(lease);
  if (worker && serial !== null && serial <= worker.serial) {
    return serial < worker.serial ? outdatedSerial(serial, worker.serial) : { claim: worker.claim };
  }
  const queue = queues.catalog.find(name);
  if (queue === null) return { claim: null };

  const delivery: Delivery = { jobs: [], bytes: 0, isFull: false };
  const eligible = findEligibleJobs(queues, queue, lease, worker);
  if (eligible === 'any' || eligible === 'isolated')
    deliver(queues, queue, ISOLATED_LANE, 1, delivery);
  if (eligible === 'any' || eligible === 'ordinary') {
    for (const lane of findPriorityLanes(queue)) deliver(queues, queue, lane, limit, delivery);
  }
  const { jobs, bytes } = delivery;
  if (jobs.length === 0) return { claim: null };
  queues.claims.add({ id, queueId: queue.id, lease, jobs }, serial);
  queue.running += jobs.length;
  queue.runningBytes += bytes;
  for (const job of jobs) queue.runningReasonBytes += queues.reasons.measure(job);
  queues.touch(queue, lease);
  return { claim: id };
}

/**
 * Returns which jobs a lease may get. An isolated job runs alone on its lease, so that the next crash is
 * certainly its fault. While one waits, a busy lease gets nothing, or no lease might ever become idle.
 * Before cluster version 6, an isolated job only never shares a lease with another one.
 */
export function findEligibleJobs(
  queues: QueueStore,
  queue: Queue | null,
  lease: number,
  worker: Worker | null,
): Exclude<TakePreview, 'decided'> {
  if (!queues.hasJobControl) return worker?.holdsIsolatedJob ? 'ordinary' : 'any';
  if (queue?.paused || worker?.holdsIsolatedJob) return 'none';
  if (!queue?.isolated) return 'ordinary';
  return queues.claims.holdsJobs(lease) ? 'none' : 'isolated';
}

type Delivery = { readonly jobs: Job[]; bytes: number; isFull: boolean };

/** Moves jobs from the front of a lane to `delivery`, until that has `limit` jobs or is full. */
function deliver(
  { lists, values }: QueueStore,
  queue: Queue,
  lane: Lane,
  limit: number,
  delivery: Delivery,
): void {
  const { jobs } = delivery;
  // A small job of a lower priority must not overtake a large one that did not fit.
  if (delivery.isFull) return;
  for (const row of lists.first(queue, lane, limit - jobs.length)) {
    let count = 0;
    for (const bytes of values.measure(row.run)) {
      delivery.isFull = jobs.length > 0 && delivery.bytes + bytes > CLAIM_BYTES_MAX;
      if (delivery.isFull || jobs.length === limit) break;
      const job = sliceRun(row.run, count, 1);
      job.bytes = bytes;
      job.attempts += 1;
      jobs.push(job);
      delivery.bytes += bytes;
      count += 1;
    }
    if (count > 0) lists.shift(queue, row, count);
    if (count < row.run.count) return;
  }
}
