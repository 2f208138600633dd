/** Ends a delivery. The worker acknowledges or releases the job, or its lease ends (interruptions.ts). */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { holdBack, leaveForDelay } from '../groups/turns.ts';
import type { Job } from '../job.ts';
import { applySuccessor } from '../publish/replacement.ts';
import { findMaxAttempts, type Queue } from '../queue.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { TRIM_SLACK, trimDeadLetters } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import { clearInterruptions, refundAttempts, rememberStart } from '../runs/current-run.ts';
import { backoffMs, dueAfter, schedule } from '../runs/scheduling.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import type { Claim } from '../tables/claims.ts';
import type { LeaseEnd } from '../tables/cleanup-tasks.ts';
import { findReadyList, NO_DETAILS } from '../tables/list-rows.ts';
import { complete } from './completion.ts';
import { survivesInterruption } from './interruptions.ts';
import { failPermanently, type Run, succeed } from './run-end.ts';

type Release = ParsedOperation<'queue.release'>;
type Settlement = Pick<Release, 'queue' | 'claim' | 'ids'>;
/** `removed` is the part of `lost` whose deliveries have just ended, if there is any. */
type Settled = { readonly lost: readonly number[]; readonly removed?: readonly number[] };

/** Removes finished jobs, or keeps them as completed. */
export function acknowledge(
  database: QueueDatabase,
  command: ParsedOperation<'queue.ack'>,
): Settled & { readonly unstored?: readonly number[] } {
  let unstored: readonly number[] = [];
  const settled = settle(database, command, (run, jobs) => {
    if (run.queue.completedList === 0) succeed(run, jobs);
    else unstored = complete(run, jobs, command);
  });
  return unstored.length === 0 ? settled : { ...settled, unstored };
}

/** Returns jobs to their queue, or makes them dead letters. Neither can find the queue full. */
export function release(database: QueueDatabase, command: Release): Settled {
  if (command.undelivered && !wasTakenOnce(database, command))
    return { lost: [...new Set(command.ids)] };
  return settle(database, command, (run, jobs) => {
    if (command.as === 'unused' && !command.delay) return returnJobs(run, jobs, 'unused');
    // Without a delay, an interrupted job can return even if there is no space for a row of its own.
    if (command.as !== 'interrupted' || command.delay) database.queues.values.separate(jobs);
    for (const job of jobs) releaseStarted(run, job, command);
    trimEndedJobs(database, run.queue, jobs.length);
  });
}

/** Returns whether only one reply has named a claim, so that its recipient knows who has the jobs. */
function wasTakenOnce({ queues, state }: QueueDatabase, command: Release): boolean {
  const queue = queues.catalog.find(command.queue);
  const claim = queue && queues.claims.find(queue.id, command.claim);
  if (!claim || !state.leases.hasOwner(claim.lease)) return false;
  const worker = queues.claims.findWorker(claim.lease);
  return worker?.claim === claim.id && !worker.isRepeated;
}

function releaseStarted(run: Run, job: Job, { as, delay, reason }: Release): void {
  const { database, queue } = run;
  const { queues } = database;
  clearInterruptions(job);
  rememberStart(database, job, run.startedAt);
  const cause = findCauseOfDeath(queue, job, as);
  if (cause !== null) {
    queues.values.separate([job]);
    failPermanently(run, job, reason ?? cause);
  } else if (as === 'retry') {
    queues.rules.storeRetryReason(database, queue, job, reason);
    delayJob(
      run,
      job,
      delay ?? queues.rules.limitBackoff(database, queue, job, backoffMs(queue, job.attempts)),
    );
  } else {
    refundAttempts(database, job, 1);
    if (delay) delayJob(run, job, delay);
    else returnJob(run, job);
  }
}

/** Returns null if the released job will run again. */
function findCauseOfDeath(queue: Queue, job: Job, as: Release['as']): string | null {
  if (as === 'dead') return 'the worker failed the job';
  if (as === 'retry' && job.attempts >= findMaxAttempts(queue, job))
    return 'the job has no attempts left';
  if (as === 'interrupted' && !survivesInterruption(queue, job))
    return 'the job was interrupted during its only attempt';
  return null;
}

/** Returns the jobs of a claim whose lease has ended. */
export function returnClaim(database: QueueDatabase, claim: Claim, end: LeaseEnd): void {
  const { queues } = database;
  const queue = queues.catalog.findById(claim.queueId);
  const startedAt = findStart(queues, claim);
  queues.claims.shrink(claim, []);
  if (queue === null) {
    queues.rules.countRemovals(queues, claim.lease, claim.jobs.length);
    queues.groups.trackRunning(claim, claim.jobs, -1);
    return discard(database, null, claim.jobs);
  }
  queues.countRunning(queue, claim, claim.jobs, -1);
  returnJobs({ database, queue, startedAt }, claim.jobs, end);
  trimEndedJobs(database, queue, claim.jobs.length);
}

/** Trims dead letters and completed jobs. A repeating job leaves a copy, which may need the space of the latter. */
function trimEndedJobs(database: QueueDatabase, queue: Queue, count: number): void {
  trimDeadLetters(database, queue, count + TRIM_SLACK);
  trimCompleted(database, queue, count + TRIM_SLACK);
}

function returnJobs(run: Run, jobs: readonly Job[], end: LeaseEnd): void {
  const { database, queue } = run;
  const { queues } = database;
  discard(database, queue, jobs.filter(isRemoved));
  for (const job of jobs) {
    if (isRemoved(job)) continue;
    if (end === 'unused') {
      job.attempts -= 1;
      returnJob(run, job);
      continue;
    }
    rememberStart(database, job, run.startedAt);
    const outcome = queues.rules.handleLeaseEnd(database, queue, job, end);
    if (outcome.kind === 'return') {
      returnJob(run, job);
      continue;
    }
    const [{ crashes, shutdowns }, isDead] = [job.extras, outcome.kind === 'dead'];
    const report = { term: queues.term, queue: queue.name, id: job.id };
    if (end === 'revoked' && !isDead) queues.interruptions.push({ ...report, shutdowns });
    else if (crashes > 0) queues.interruptions.push({ ...report, crashes, isDead });
    queues.values.separate([job]);
    if (outcome.kind === 'dead') failPermanently(run, job, outcome.reason);
    // Only its delay keeps a job that ends its process in an orderly way from blocking the others.
    else if (end === 'revoked') delayJob(run, job, outcome.delayMs);
    else delayJob(run, job, queues.rules.limitBackoff(database, queue, job, outcome.delayMs));
  }
}

/** Makes a job ready again. It keeps the time at which it became ready, which puts it ahead of newer ones. */
function returnJob({ database, queue }: Run, job: Job): void {
  const held = queue.gateBytes > 0 ? holdBack(database, queue, job, NO_DETAILS) : null;
  const row = held ?? database.queues.lists.add(queue, findReadyList(job), job);
  applySuccessor(database, queue, row);
}

function delayJob({ database, queue }: Run, job: Job, delayMs: number): void {
  leaveForDelay(database, queue, job);
  applySuccessor(database, queue, schedule(database, queue, job, dueAfter(database, delayMs)));
}

function isRemoved({ extras }: Job): boolean {
  return extras.isRemoved;
}

/** Ends the deliveries of the named jobs that have been removed, and returns their IDs. */
export function endRemovedJobs(database: QueueDatabase, command: Settlement): readonly number[] {
  const { queues } = database;
  const queue = queues.catalog.find(command.queue);
  const claim = queue?.stopping && queues.claims.find(queue.id, command.claim);
  if (!claim) return [];
  const removed = new Set(claim.jobs.filter(isRemoved).map(({ id }) => id));
  const jobs = queues.detachJobs(queue, claim, removed.intersection(new Set(command.ids)));
  discard(database, queue, jobs);
  return jobs.map(({ id }) => id);
}

function settle(
  database: QueueDatabase,
  command: Settlement,
  onSettled: (run: Run, jobs: readonly Job[]) => void,
): Settled {
  const removed = endRemovedJobs(database, command);
  const settled = settleHeld(database, command, onSettled);
  return removed.length === 0 ? settled : { ...settled, removed };
}

/** Removes the jobs that a claim still holds from it, and passes them to `onSettled`. */
function settleHeld(
  database: QueueDatabase,
  { queue: name, claim: id, ids }: Settlement,
  onSettled: (run: Run, jobs: readonly Job[]) => void,
): Settled {
  const { queues } = database;
  const queue = queues.catalog.find(name);
  const claim = queue && queues.claims.find(queue.id, id);
  if (!queue || !claim) return { lost: [...new Set(ids)] };
  const startedAt =
    queue.completedList > 0 ? queues.claims.findStart(claim) : findStart(queues, claim);
  const expectsResults = queue.completedList > 0 && queues.claims.expectsResults(claim);
  const run = { database, queue, startedAt, expectsResults };
  // Workers usually settle a whole claim in its order, which needs no set.
  if (ids.length === claim.jobs.length && claim.jobs.every((job, i) => job.id === ids[i])) {
    queues.claims.shrink(claim, []);
    queues.countRunning(queue, claim, claim.jobs, -1);
    onSettled(run, claim.jobs);
    return { lost: [] };
  }
  const lost = new Set(ids);
  const settled = queues.detachJobs(queue, claim, lost);
  if (settled.length > 0) onSettled(run, settled);
  return { lost: [...lost] };
}

/** Returns the time of a take, or 0 if none of its jobs has a key. Only a repeating job needs that lookup. */
function findStart({ claims }: QueueStore, claim: Claim): number {
  return claim.jobs.some(({ extras }) => extras.hasKey) ? claims.findStart(claim) : 0;
}
