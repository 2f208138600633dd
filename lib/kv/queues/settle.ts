import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Queue } from './catalog.ts';
import type { Claim } from './claims.ts';
import type { LeaseEnd } from './cleanup-tasks.ts';
import type { Job } from './job.ts';
import { timeAfter } from './publish.ts';
import type { QueueDatabase, QueueStore } from './store.ts';

/** The backoff doubles up to this, or stays at the queue's own if that is longer. */
const BACKOFF_MS_MAX = 3_600_000;

type Settled = { readonly lost: readonly number[] };

/** Removes finished jobs. */
export function acknowledge(
  { queues }: QueueDatabase,
  command: ParsedOperation<'queue.ack'>,
): Settled {
  return settle(queues, command, (queue, jobs) => {
    queues.values.remove(jobs);
    queue.bytes -= countBytes(jobs);
    queue.acknowledged += jobs.length;
  });
}

/** Returns jobs to their queue, or makes them dead letters. Neither needs more space in the queue. */
export function release(
  { queues, now }: QueueDatabase,
  command: ParsedOperation<'queue.release'>,
): Settled {
  const { as, delay, reason } = command;
  return settle(queues, command, (queue, jobs) => {
    if (as === 'unused' && !delay) return returnJobs(queues, queue, jobs, 'unused');
    queues.values.separate(jobs);
    for (const job of jobs) {
      job.isIsolated = false;
      if (as === 'unused') job.attempts -= 1;
      else if (as === 'dead' || job.attempts >= queue.maxAttempts) {
        const cause = as === 'dead' ? 'the worker failed the job' : 'the job has no attempts left';
        queues.lists.addDead(queue, job, reason ?? cause);
        continue;
      }
      const delayMs = delay ?? backoffMs(queue, job);
      job.readyAt = timeAfter(now, delayMs);
      queues.lists.add(queue, delayMs > 0 ? 'delayed' : 'ready', job);
    }
  });
}

/** Returns the jobs of a claim whose lease has ended. */
export function returnClaim(queues: QueueStore, claim: Claim, end: LeaseEnd): void {
  const queue = queues.catalog.findById(claim.queueId);
  queues.claims.shrink(claim, []);
  if (queue === null) return queues.values.remove(claim.jobs);
  stopRunning(queues, queue, claim, claim.jobs);
  returnJobs(queues, queue, claim.jobs, end);
}

/** The jobs keep the time at which they became ready, which puts them ahead of newer ones. */
function returnJobs(queues: QueueStore, queue: Queue, jobs: readonly Job[], end: LeaseEnd): void {
  for (const job of jobs) {
    if (end === 'unused') job.attempts -= 1;
    else if (job.attempts >= queue.maxAttempts) {
      const cause = end === 'expired' ? 'expired' : 'was revoked';
      job.isIsolated = false;
      queues.values.separate([job]);
      queues.lists.addDead(queue, job, `the lease of the worker ${cause} during the last attempt`);
      continue;
    }
    job.isIsolated ||= end === 'expired';
    queues.lists.add(queue, job.isIsolated ? 'isolated' : 'ready', job);
  }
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
  const [settled, kept]: [Job[], Job[]] = [[], []];
  for (const job of claim.jobs) (lost.delete(job.id) ? settled : kept).push(job);
  if (settled.length > 0) {
    queues.claims.shrink(claim, kept);
    stopRunning(queues, queue, claim, settled);
    onSettled(queue, settled);
  }
  return { lost: [...lost] };
}

function stopRunning(queues: QueueStore, queue: Queue, claim: Claim, jobs: readonly Job[]): void {
  queue.running -= jobs.length;
  queue.runningBytes -= countBytes(jobs);
  queues.touch(queue, claim.lease);
}

function countBytes(jobs: readonly Job[]): number {
  let bytes = 0;
  for (const job of jobs) bytes += job.bytes;
  return bytes;
}

function backoffMs({ backoff }: Queue, { attempts }: Job): number {
  const doubled = backoff * 2 ** Math.min(attempts - 1, 32);
  return Math.min(doubled, Math.max(backoff, BACKOFF_MS_MAX));
}
