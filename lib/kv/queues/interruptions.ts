/** Decides what becomes of a running job whose lease ends (docs/queues.md#interruptions). */

import { mayRunAgain } from '../../protocol/client/queue-operations.ts';
import { SUSPECT_CRASHES } from '../../protocol/suspects.ts';
import type { LeaseEnd } from './cleanup-tasks.ts';
import { countCrash, ISOLATION_CRASHES, isSuspect } from './crashes.ts';
import { refundAttempts } from './current-run.ts';
import { type Job, setExtras } from './job.ts';
import { findMaxAttempts, type Queue } from './queue.ts';
import { backoffMs } from './scheduling.ts';
import { findShutdownDelay } from './shutdown-delay.ts';
import { isEnabled, type QueueDatabase } from './store.ts';

/** The job returns to its place in the line, is delayed, or becomes a dead letter. */
export type Outcome =
  | { readonly kind: 'return' }
  | { readonly kind: 'delay'; readonly delayMs: number }
  | { readonly kind: 'dead'; readonly reason: string };

const RETURN: Outcome = { kind: 'return' };

export function survivesInterruption(queue: Queue, job: Job): boolean {
  return mayRunAgain(findMaxAttempts(queue, job), queue.redeliver === 1);
}

/** Updates a job whose lease has ended. */
export function handleLeaseEnd(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  end: LeaseEnd,
): Outcome {
  if (end === 'unused') {
    job.attempts -= 1;
    return RETURN;
  }
  const { catalog, hasJobControl } = database.queues;
  if (!isEnabled(database, 'crashCount'))
    return handleOlderLeaseEnd(hasJobControl, queue, job, end);
  const [isCrash, hasDeliveries] = [end === 'expired', isEnabled(database, 'deliveries')];
  if (!survivesInterruption(queue, job)) {
    // This job may have caused the crash, but will never be a suspect that clears the others' strikes.
    if (isCrash && hasDeliveries) catalog.counters.suspects += 1;
    setExtras(job, { crashes: isCrash ? job.extras.crashes + 1 : 0 });
    return lastAttemptEnded(end);
  }
  refundAttempts(database, job, 1);
  if (!isCrash) return hasDeliveries ? countShutdown(job) : RETURN;
  const isFatal = countCrash(
    catalog.counters,
    job,
    hasDeliveries ? ISOLATION_CRASHES : SUSPECT_CRASHES,
  );
  const { crashes } = job.extras;
  if (isFatal)
    return { kind: 'dead', reason: `its worker crashed ${crashes} times while running it` };
  if (!isSuspect(job)) return RETURN;
  // The jobs that shared the crash can finish before this one runs again.
  return { kind: 'delay', delayMs: backoffMs(queue, crashes - SUSPECT_CRASHES + 1) };
}

function countShutdown(job: Job): Outcome {
  const shutdowns = Math.min(job.extras.shutdowns + 1, 0xffff);
  setExtras(job, { shutdowns });
  return shutdowns === 1
    ? RETURN
    : { kind: 'delay', delayMs: findShutdownDelay(job.id, shutdowns) };
}

/** Forgets the crashes and shutdowns of a job, because a worker has survived it or it starts afresh. */
export function clearInterruptions(job: Job): void {
  job.isIsolated = false;
  if (job.extras.crashes > 0) setExtras(job, { crashes: 0, strikes: 0, suspectsSeen: 0 });
  if (job.extras.shutdowns > 0) setExtras(job, { shutdowns: 0 });
}

/**
 * The same as `handleLeaseEnd`, for cluster versions 5 and 6, at which the end of a lease uses an attempt. At
 * version 6, a job is isolated from its second attempt, and only an isolated job loses its last one.
 */
function handleOlderLeaseEnd(
  hasJobControl: boolean,
  { maxAttempts }: Queue,
  job: Job,
  end: LeaseEnd,
): Outcome {
  if (end === 'expired' && hasJobControl) {
    if (!job.isIsolated && maxAttempts > 1) job.attempts = Math.min(job.attempts, maxAttempts - 1);
    job.isIsolated ||= job.attempts >= Math.min(2, maxAttempts - 1);
    job.hasExpired = true;
  } else job.isIsolated ||= end === 'expired';
  return job.attempts >= maxAttempts ? lastAttemptEnded(end) : RETURN;
}

function lastAttemptEnded(end: LeaseEnd): Outcome {
  const cause = end === 'expired' ? 'expired' : 'was revoked';
  return { kind: 'dead', reason: `the lease of the worker ${cause} during the last attempt` };
}
