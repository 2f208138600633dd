/** Decides what becomes of a running job whose lease ends (docs/queues.md#interruptions). */

import { mayRunAgain } from '../../../protocol/client/queue-operations.ts';
import { SUSPECT_CRASHES } from '../../../protocol/suspects.ts';
import { isSuspect, type Job, keepPlace, setExtras } from '../job.ts';
import { findMaxAttempts, type Queue } from '../queue.ts';
import type { Outcome } from '../rule-types.ts';
import { refundAttempts } from '../runs/current-run.ts';
import { BACKOFF_MS_MAX, backoffMs } from '../runs/scheduling.ts';
import type { QueueDatabase } from '../store.ts';
import type { LeaseEnd } from '../tables/cleanup-tasks.ts';
import { countCrash, ISOLATION_CRASHES } from './crashes.ts';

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

export function lastAttemptEnded(end: LeaseEnd): Outcome {
  const cause = end === 'expired' ? 'expired' : 'was revoked';
  return { kind: 'dead', reason: `the lease of the worker ${cause} during the last attempt` };
}

/** The longest delay after the second shutdown. A queue's backoff cannot serve, because it may be 0. */
const FIRST_DELAY_MS_MAX = 1000;

/**
 * Returns the delay of a job after its second or later shutdown. One of the jobs that share these
 * shutdowns may cause them, so the delays are random and grow until the others finish without it.
 */
export function findShutdownDelay(id: number, shutdowns: number): number {
  const limitMs = Math.min(FIRST_DELAY_MS_MAX * 2 ** (shutdowns - 2), BACKOFF_MS_MAX);
  // Every node must choose the same delay, so a hash takes the place of a random number.
  return Math.floor((limitMs * scramble(scramble(id) + shutdowns)) / 2 ** 32);
}

/** The finalizer of MurmurHash3. */
function scramble(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2_ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
