/** Decides what becomes of a running job whose lease ends (docs/queue-failures.md#interruptions). */

import { mayRunAgain } from '../../../protocol/client/queue-operations.ts';
import { SUSPECT_CRASHES } from '../../../protocol/suspects.ts';
import type { LeaseEnd } from '../cleanup/cleanup-tasks.ts';
import { type Job, setExtras } from '../job.ts';
import { backoffMs } from '../publish/scheduling.ts';
import { findMaxAttempts, type Queue } from '../queue.ts';
import type { Outcome } from '../rule-types.ts';
import type { QueueDatabase } from '../store.ts';
import { countCrash, ISOLATION_CRASHES, isSuspect } from './crashes.ts';
import { refundAttempts } from './current-run.ts';
import { keepPlace } from './kept-place.ts';
import { findShutdownDelay } from './shutdown-delay.ts';

export const RETURN: Outcome = { kind: 'return' };

export function survivesInterruption(queue: Queue, job: Job): boolean {
  return mayRunAgain(findMaxAttempts(queue, job), queue.redeliver === 1);
}

/** Updates a job that may have started, and whose lease has ended. */
export function handleLeaseEnd(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  end: LeaseEnd,
): Outcome {
  const isCrash = end === 'expired';
  if (!survivesInterruption(queue, job)) {
    // This job may have caused the crash, but will never be a suspect that clears the others' strikes.
    if (isCrash) database.queues.catalog.counters.suspects += 1;
    return endOnlyAttempt(job, end);
  }
  refundAttempts(database, job, 1);
  return isCrash
    ? handleCrash(database, queue, job, ISOLATION_CRASHES)
    : countShutdown(database, job);
}

export function endOnlyAttempt(job: Job, end: LeaseEnd): Outcome {
  setExtras(job, { crashes: end === 'expired' ? job.extras.crashes + 1 : 0 });
  return lastAttemptEnded(end);
}

export function handleCrash(
  { queues }: QueueDatabase,
  queue: Queue,
  job: Job,
  isolationCrashes: number,
): Outcome {
  const isFatal = countCrash(queues.catalog.counters, job, isolationCrashes);
  const { crashes } = job.extras;
  if (isFatal)
    return { kind: 'dead', reason: `its worker crashed ${crashes} times while running it` };
  if (!isSuspect(job)) return RETURN;
  // The jobs that shared the crash can finish before this one runs again.
  return { kind: 'delay', delayMs: backoffMs(queue, crashes - SUSPECT_CRASHES + 1) };
}

function countShutdown({ queues }: QueueDatabase, job: Job): Outcome {
  const shutdowns = Math.min(job.extras.shutdowns + 1, 0xffff);
  setExtras(job, { shutdowns });
  if (shutdowns === 1) return RETURN;
  // One rolling deployment can interrupt a long job on every replica.
  if (queues.rules.keepsPlaceAfterShutdowns) keepPlace(job);
  return { kind: 'delay', delayMs: findShutdownDelay(job.id, shutdowns) };
}

/** Forgets the crashes and shutdowns of a job, because a worker has survived it or it starts afresh. */
export function clearInterruptions(job: Job): void {
  job.isIsolated = false;
  if (job.extras.crashes > 0) setExtras(job, { crashes: 0, strikes: 0, suspectsSeen: 0 });
  if (job.extras.shutdowns > 0) setExtras(job, { shutdowns: 0 });
}

export function lastAttemptEnded(end: LeaseEnd): Outcome {
  const cause = end === 'expired' ? 'expired' : 'was revoked';
  return { kind: 'dead', reason: `the lease of the worker ${cause} during the last attempt` };
}
