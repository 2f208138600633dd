import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Claim } from './claims.ts';
import type { LeaseEnd } from './cleanup-tasks.ts';
import type { Job } from './job.ts';
import type { Queue } from './queue.ts';
import { schedule } from './scheduling.ts';
import type { QueueDatabase, QueueStore } from './store.ts';

/** The backoff doubles up to this, or stays at the queue's own if that is longer. */
const BACKOFF_MS_MAX = 3_600_000;
/** From this attempt on, a job is isolated when its lease expires. The first time is rarely its fault. */
const ISOLATION_ATTEMPT = 2;

type Settled = { readonly lost: readonly number[] };

/** Removes finished jobs. */
export function acknowledge(
  { queues }: QueueDatabase,
  command: ParsedOperation<'queue.ack'>,
): Settled {
  return settle(queues, command, (queue, jobs) => {
    queues.discard(queue, jobs);
    queue.acknowledged += jobs.length;
  });
}

/** Returns jobs to their queue, or makes them dead letters. Neither needs more space in the queue. */
export function release(
  database: QueueDatabase,
  command: ParsedOperation<'queue.release'>,
): Settled {
  const [{ queues }, { as, delay, reason }] = [database, command];
  return settle(queues, command, (queue, jobs) => {
    if (as === 'unused' && !delay) return returnJobs(queues, queue, jobs, 'unused');
    queues.values.separate(jobs);
    for (const job of jobs) {
      job.isIsolated = false;
      if (as === 'unused') job.attempts -= 1;
      else if (as === 'dead' || job.attempts >= queue.maxAttempts) {
        const cause = as === 'dead' ? 'the worker failed the job' : 'the job has no attempts left';
        addDeadLetter(queues, queue, job, reason ?? cause);
        continue;
      } else if (queues.hasJobControl) queues.reasons.set(queue, job, reason);
      schedule(database, queue, job, delay ?? backoffMs(queue, job));
    }
  });
}

/** Returns the jobs of a claim whose lease has ended. */
export function returnClaim(queues: QueueStore, claim: Claim, end: LeaseEnd): void {
  const queue = queues.catalog.findById(claim.queueId);
  queues.claims.shrink(claim, []);
  if (queue === null) return queues.discard(null, claim.jobs);
  stopRunning(queues, queue, claim, claim.jobs);
  returnJobs(queues, queue, claim.jobs, end);
}

/** The jobs keep the time at which they became ready, which puts them ahead of newer ones. */
function returnJobs(queues: QueueStore, queue: Queue, jobs: readonly Job[], end: LeaseEnd): void {
  for (const job of jobs) {
    if (end === 'expired' && queues.hasJobControl) recordExpiry(queue, job);
    else job.isIsolated ||= end === 'expired';
    if (end === 'unused') job.attempts -= 1;
    else if (job.attempts >= queue.maxAttempts) {
      const cause = end === 'expired' ? 'expired' : 'was revoked';
      queues.values.separate([job]);
      addDeadLetter(queues, queue, job, `the lease of the worker ${cause} during the last attempt`);
      continue;
    }
    queues.lists.add(queue, job.isIsolated ? 'isolated' : 'ready', job);
  }
}

/**
 * Any job of a lease may have killed its worker, so a job uses up its last attempt in this way only if it
 * ran alone. A limit of one attempt is the exception, because it promises that no job runs twice.
 */
function recordExpiry({ maxAttempts }: Queue, job: Job): void {
  if (!job.isIsolated && maxAttempts > 1) job.attempts = Math.min(job.attempts, maxAttempts - 1);
  job.isIsolated ||= job.attempts >= Math.min(ISOLATION_ATTEMPT, maxAttempts - 1);
  job.hasExpired = true;
}

function addDeadLetter(queues: QueueStore, queue: Queue, job: Job, reason: string): void {
  job.isIsolated = false;
  queues.reasons.clear(queue, job);
  queues.lists.addDead(queue, job, reason);
}

/** Removes the jobs that a claim still holds from it, and passes them to `onSettled`. */
function settle(
  queues: QueueStore,
  { queue: name, claim: id, ids }: Omit<ParsedOperation<'queue.ack'>, 'op'>,
  onSettled: (queue: Queue, jobs: readonly Job[]) => void,
): Settled {
  const lost = new Set(ids);
  const queue = queues.catalog.find(name);
  const claim = queue && queues.claims.find(queue.id, id);
  if (!queue || !claim) return { lost: [...lost] };
  const settled = detachJobs(queues, queue, claim, lost);
  if (settled.length > 0) onSettled(queue, settled);
  return { lost: [...lost] };
}

/** Removes the jobs that are in `ids` from a claim and from that set, and returns them. */
export function detachJobs(
  queues: QueueStore,
  queue: Queue,
  claim: Claim,
  ids: Set<number>,
): readonly Job[] {
  const [detached, kept]: [Job[], Job[]] = [[], []];
  for (const job of claim.jobs) (ids.delete(job.id) ? detached : kept).push(job);
  if (detached.length === 0) return detached;
  queues.claims.shrink(claim, kept);
  stopRunning(queues, queue, claim, detached);
  return detached;
}

function stopRunning(queues: QueueStore, queue: Queue, claim: Claim, jobs: readonly Job[]): void {
  queue.running -= jobs.length;
  for (const job of jobs) {
    queue.runningBytes -= job.bytes;
    queue.runningReasonBytes -= queues.reasons.measure(job);
  }
  queues.touch(queue, claim.lease);
}

function backoffMs({ backoff }: Queue, { attempts }: Job): number {
  const doubled = backoff * 2 ** Math.min(attempts - 1, 32);
  return Math.min(doubled, Math.max(backoff, BACKOFF_MS_MAX));
}
