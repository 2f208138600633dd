/** Delivers ready jobs to a worker, within the limits of their queue (limits.ts). */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import type { TakePreview } from '../../../storage/queue-hooks.ts';
import { leaseExpired, outdatedSerial } from '../../stored-errors.ts';
import { type Job, sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import { countOlderCrashes } from '../runs/current-run.ts';
import { survivesInterruption } from '../settle/interruptions.ts';
import { type QueueDatabase, type QueueStore, readWallTime } from '../store.ts';
import { NEW_WORKER, type Worker } from '../tables/claims.ts';
import { findPriorityLanes, ISOLATED_LANE, type Lane } from '../tables/list-rows.ts';
import { GateCheck } from './gate-check.ts';
import { countAllowed, hasLimits, recordDeliveries } from './limits.ts';

/** The size limit for the values and labels of one claim. The first value is delivered whatever its size. */
export const CLAIM_BYTES_MAX = 1 << 20;
const ONE_JOB = { limit: 1, prefetch: 0 };

type Take = ParsedOperation<'queue.take'>;

/**
 * Moves ready jobs into a new claim. The result names only the claim, because a session caches it.
 * The node adds the jobs when it replies (`QueueHooks.readClaim`).
 *
 * @param id The ID for the claim.
 */
export function take(
  database: QueueDatabase,
  command: Take,
  id: number,
): { readonly claim: number | null } | ErrorReply {
  const [{ queues, state }, { queue: name, lease, serial }] = [database, command];
  if (!state.leases.has(lease)) return leaseExpired(lease);
  const worker = queues.claims.findWorker(lease);
  if (worker && serial !== null && serial <= worker.serial) {
    if (serial < worker.serial) return outdatedSerial(serial, worker.serial);
    if (!worker.isRepeated && state.leases.hasOwner(lease))
      queues.claims.updateWorker(lease, worker, { ...worker, isRepeated: true });
    return { claim: worker.claim };
  }
  const queue = queues.catalog.find(name);
  if (queue === null) return { claim: null };
  const wanted = applyLimits(queue, command, database.now);
  if (wanted.limit === 0) return { claim: null };

  const gates = queue.gateBytes + queue.groupRateCount > 0 ? new GateCheck(database, queue) : null;
  const delivery: Delivery = { jobs: [], bytes: 0, isFull: false, gates };
  const eligible = queues.rules.findEligibleJobs(database, queue, command, worker);
  if (eligible === 'any' || eligible === 'isolated')
    deliver(queues, queue, ISOLATED_LANE, ONE_JOB, delivery);
  if (eligible === 'any' || eligible === 'ordinary') {
    for (const lane of findPriorityLanes(queue)) deliver(queues, queue, lane, wanted, delivery);
  }
  const { jobs } = delivery;
  gates?.finish();
  if (jobs.length === 0) return { claim: null };
  for (const job of jobs) countOlderCrashes(database, job);
  const claim = { id, queueId: queue.id, lease, jobs };
  queues.claims.add(claim, readWallTime(database), queue.completedList > 0);
  const before = worker ?? NEW_WORKER;
  queues.claims.updateWorker(lease, before, {
    serial: serial ?? before.serial,
    claim: serial === null ? before.claim : id,
    isRepeated: serial === null && before.isRepeated,
    holdsIsolatedJob: before.holdsIsolatedJob || (jobs[0] as Job).isIsolated,
    removals: before.removals,
    name: command.worker ?? before.name,
  });
  queues.countRunning(queue, claim, jobs, 1);
  recordDeliveries(queue, database.now, jobs.length);
  return { claim: id };
}

/**
 * Returns how many jobs a take may get. A queue with a limit does not prefetch, because such jobs
 * could start together in a later period, or use up `maxRunning` while other workers are idle.
 */
function applyLimits(queue: Queue, command: Take, now: number): Pick<Take, 'limit' | 'prefetch'> {
  if (!hasLimits(queue)) return command;
  return { limit: Math.min(command.limit, countAllowed(queue, now)), prefetch: 0 };
}

/** Returns which jobs a take may get. A process runs one isolated job at a time (crashes.ts). */
export function findEligibleJobs(
  database: QueueDatabase,
  queue: Queue | null,
  command: Take,
  worker: Worker | null,
): Exclude<TakePreview, 'decided'> {
  const { claims } = database.queues;
  if (queue?.paused || queue?.purgingTurns) return 'none';
  if (!queue?.isolated || worker?.holdsIsolatedJob) return 'ordinary';
  const name = command.worker ?? worker?.name;
  return name && claims.runsSuspect(name) ? 'ordinary' : 'any';
}

type Delivery = {
  readonly jobs: Job[];
  bytes: number;
  isFull: boolean;
  /** Null if no group of the queue has a pause or a rate limit. */
  readonly gates: GateCheck | null;
};

/** Moves jobs from the front of a lane to `delivery`, until that has as many as wanted or is full. */
function deliver(
  queues: QueueStore,
  queue: Queue,
  lane: Lane,
  { limit, prefetch }: Pick<Take, 'limit' | 'prefetch'>,
  delivery: Delivery,
): void {
  const [{ lists, values, rules }, { jobs, gates }] = [queues, delivery];
  // A small job of a lower priority must not overtake a large one that did not fit.
  if (delivery.isFull) return;
  const total = Math.min(limit + prefetch, JOBS_PER_OPERATION_MAX);
  for (const row of lists.first(queue, lane, total - jobs.length)) {
    const countMax = mayPrefetch(queue, row.run) ? total : limit;
    let count = 0;
    for (const bytes of values.measure(row.run)) {
      const label = row.run.labels?.[count];
      const jobBytes = label ? bytes + label.keyBytes + label.groupBytes : bytes;
      const isTooLarge = jobs.length > 0 && delivery.bytes + jobBytes > CLAIM_BYTES_MAX;
      // A prefetched job could start after its group has been paused.
      const jobsMax = label?.group && !rules.prefetchesGroups ? limit : countMax;
      delivery.isFull = isTooLarge || jobs.length >= jobsMax || gates?.isSpent === true;
      if (delivery.isFull) break;
      const job = sliceRun(row.run, count, 1);
      count += 1;
      if (gates?.admit(job, row.details) === false) continue;
      job.bytes = bytes;
      job.attempts += 1;
      jobs.push(job);
      delivery.bytes += jobBytes;
    }
    if (count > 0) lists.shift(queue, row, count);
    if (count < row.run.count) return;
  }
  if (gates?.holdRejected()) deliver(queues, queue, lane, { limit, prefetch }, delivery);
}

/** Returns whether a crash is harmless to a job. The cluster does not know whether a prefetched job has started. */
function mayPrefetch(queue: Queue, job: Job): boolean {
  return job.extras.crashes === 0 && survivesInterruption(queue, job);
}
