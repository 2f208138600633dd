import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { leaseExpired } from '../stored-errors.ts';
import type { Queue } from './catalog.ts';
import { outdatedSerial } from './errors.ts';
import { type Job, sliceRun } from './job.ts';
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

  const delivery: Delivery = { jobs: [], bytes: 0 };
  // Isolated jobs never share a lease, so one that kills its worker costs the others one attempt.
  if (!worker?.holdsIsolatedJob) deliver(queues, queue, 'isolated', 1, delivery);
  deliver(queues, queue, 'ready', limit, delivery);
  const { jobs, bytes } = delivery;
  if (jobs.length === 0) return { claim: null };
  queues.claims.add({ id, queueId: queue.id, lease, jobs }, serial);
  queue.running += jobs.length;
  queue.runningBytes += bytes;
  queues.touch(queue, lease);
  return { claim: id };
}

type Delivery = { readonly jobs: Job[]; bytes: number };

/** Moves jobs from the front of a list to `delivery`, until that has `limit` jobs or is full. */
function deliver(
  { lists, values }: QueueStore,
  queue: Queue,
  list: 'ready' | 'isolated',
  limit: number,
  delivery: Delivery,
): void {
  const { jobs } = delivery;
  if (queue[list] === 0) return;
  for (const run of lists.first(queue, list, limit - jobs.length)) {
    let count = 0;
    for (const bytes of values.measure(run)) {
      const isFull = jobs.length > 0 && delivery.bytes + bytes > CLAIM_BYTES_MAX;
      if (isFull || jobs.length === limit) break;
      const job = sliceRun(run, count, 1);
      job.bytes = bytes;
      job.attempts += 1;
      jobs.push(job);
      delivery.bytes += bytes;
      count += 1;
    }
    if (count > 0) lists.shift(queue, list, run, count);
    if (count < run.count) return;
  }
}
