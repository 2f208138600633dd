import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Claim } from './claims.ts';
import type { LeaseEnd } from './cleanup-tasks.ts';
import { clearCrashes, handleLeaseEnd, handleOlderLeaseEnd } from './crashes.ts';
import type { Job } from './job.ts';
import { findReadyList } from './list-rows.ts';
import { findMaxAttempts, type Queue } from './queue.ts';
import { applySuccessor } from './replacement.ts';
import { trimDeadLetters } from './retention.ts';
import { failPermanently, type Run, succeed } from './run-end.ts';
import { countRunning } from './running.ts';
import { backoffMs, dueAfter, schedule } from './scheduling.ts';
import { isEnabled, type QueueDatabase, type QueueStore } from './store.ts';

/** Trimming may examine this many dead letters beyond the new ones, because it has to skip some. */
const TRIM_SLACK = 64;

type Settled = { readonly lost: readonly number[] };

/** Removes finished jobs. */
export function acknowledge(
  database: QueueDatabase,
  command: ParsedOperation<'queue.ack'>,
): Settled {
  return settle(database, command, succeed);
}

/** Returns jobs to their queue, or makes them dead letters. Neither can find the queue full. */
export function release(
  database: QueueDatabase,
  command: ParsedOperation<'queue.release'>,
): Settled {
  const [{ queues }, { as, delay, reason }] = [database, command];
  return settle(database, command, (run, jobs) => {
    const { queue } = run;
    if (as === 'unused' && !delay) return returnJobs(run, jobs, 'unused');
    queues.values.separate(jobs);
    for (const job of jobs) {
      clearCrashes(job);
      if (as === 'unused') job.attempts -= 1;
      else if (as === 'dead' || job.attempts >= findMaxAttempts(queue, job)) {
        const cause = as === 'dead' ? 'the worker failed the job' : 'the job has no attempts left';
        failPermanently(run, job, reason ?? cause);
        continue;
      } else if (queues.hasJobControl) queues.reasons.set(queue, job, reason);
      delayJob(run, job, delay ?? backoffMs(queue, job.attempts));
    }
    trimDeadLetters(database, queue, jobs.length + TRIM_SLACK);
  });
}

/** Returns the jobs of a claim whose lease has ended. */
export function returnClaim(database: QueueDatabase, claim: Claim, end: LeaseEnd): void {
  const { queues } = database;
  const queue = queues.catalog.findById(claim.queueId);
  const startedAt = findStart(queues, claim);
  queues.claims.shrink(claim, []);
  if (queue === null) return queues.discard(null, claim.jobs);
  countRunning(queues, queue, claim.lease, claim.jobs, -1);
  returnJobs({ database, queue, startedAt }, claim.jobs, end);
  trimDeadLetters(database, queue, claim.jobs.length + TRIM_SLACK);
}

/** A job that returns keeps the time at which it became ready, which puts it ahead of newer ones. */
function returnJobs(run: Run, jobs: readonly Job[], end: LeaseEnd): void {
  const { database, queue } = run;
  const { queues } = database;
  const countsCrashes = isEnabled(database, 'crashCount');
  for (const job of jobs) {
    const outcome = countsCrashes
      ? handleLeaseEnd(queues.catalog.counters, queue, job, end)
      : handleOlderLeaseEnd(queues.hasJobControl, queue, job, end);
    if (outcome.kind === 'return') {
      applySuccessor(database, queue, queues.lists.add(queue, findReadyList(job), job));
      continue;
    }
    const [{ crashes }, isDead] = [job.extras, outcome.kind === 'dead'];
    if (crashes > 0)
      queues.crashes.push({ term: queues.term, queue: queue.name, id: job.id, crashes, isDead });
    queues.values.separate([job]);
    if (outcome.kind === 'dead') failPermanently(run, job, outcome.reason);
    else delayJob(run, job, outcome.delayMs);
  }
}

function delayJob({ database, queue }: Run, job: Job, delayMs: number): void {
  applySuccessor(database, queue, schedule(database, queue, job, dueAfter(database, delayMs)));
}

/** Removes the jobs that a claim still holds from it, and passes them to `onSettled`. */
function settle(
  database: QueueDatabase,
  { queue: name, claim: id, ids }: Omit<ParsedOperation<'queue.ack'>, 'op'>,
  onSettled: (run: Run, jobs: readonly Job[]) => void,
): Settled {
  const { queues } = database;
  const queue = queues.catalog.find(name);
  const claim = queue && queues.claims.find(queue.id, id);
  if (!queue || !claim) return { lost: [...new Set(ids)] };
  const run = { database, queue, startedAt: findStart(queues, claim) };
  // Workers usually settle a whole claim in its order, which needs no set.
  if (ids.length === claim.jobs.length && claim.jobs.every((job, i) => job.id === ids[i])) {
    queues.claims.shrink(claim, []);
    countRunning(queues, queue, claim.lease, claim.jobs, -1);
    onSettled(run, claim.jobs);
    return { lost: [] };
  }
  const lost = new Set(ids);
  const settled = detachJobs(queues, queue, claim, lost);
  if (settled.length > 0) onSettled(run, settled);
  return { lost: [...lost] };
}

/** Only a repeating job needs the time, so the others are spared the lookup. */
function findStart({ claims }: QueueStore, claim: Claim): number {
  return claim.jobs.some(({ extras }) => extras.hasKey) ? claims.findStart(claim) : 0;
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
  countRunning(queues, queue, claim.lease, detached, -1);
  return detached;
}
