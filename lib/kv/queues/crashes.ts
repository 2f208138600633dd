/**
 * Decides what becomes of a running job whose lease ends (docs/queues.md#crashes).
 *
 * An expired lease does not say which job killed the process, if any did. The jobs of one crash
 * therefore all return. Those that share a second crash become suspects, of which a process runs one
 * at a time (take.ts), so that further crashes single out the guilty one. A suspect can still be killed
 * by a new job beside it. That job soon becomes a suspect too, which clears the strikes of the others.
 */
import { mayRunAgain } from '../../protocol/client/queue-operations.ts';
import type { Counters } from './catalog.ts';
import type { LeaseEnd } from './cleanup-tasks.ts';
import { type Job, setExtras } from './job.ts';
import { findMaxAttempts, type Queue } from './queue.ts';
import { backoffMs } from './scheduling.ts';

/** The crash that makes a job a suspect. */
export const SUSPECT_CRASHES = 2;
const STRIKES_MAX = 3;
/** Ends a suspect even in a cluster that keeps finding new ones. */
const CRASHES_MAX = 20;

/** The job returns to its place in the line, is delayed, or becomes a dead letter. */
export type Outcome =
  | { readonly kind: 'return' }
  | { readonly kind: 'delay'; readonly delayMs: number }
  | { readonly kind: 'dead'; readonly reason: string };

const RETURN: Outcome = { kind: 'return' };

/** Updates a job whose lease has ended, from cluster version 7. */
export function handleLeaseEnd(counters: Counters, queue: Queue, job: Job, end: LeaseEnd): Outcome {
  if (end !== 'unused' && !mayRunAgain(findMaxAttempts(queue, job))) {
    setExtras(job, { crashes: end === 'expired' ? job.extras.crashes + 1 : 0 });
    return lastAttemptEnded(end);
  }
  job.attempts -= 1;
  if (end !== 'expired') return RETURN;
  countCrash(counters, job);
  const { crashes, strikes } = job.extras;
  if (strikes >= STRIKES_MAX || crashes >= CRASHES_MAX)
    return { kind: 'dead', reason: `its worker crashed ${crashes} times while running it` };
  if (!job.isIsolated) return RETURN;
  // The jobs that shared the crash can finish before this one runs again.
  return { kind: 'delay', delayMs: backoffMs(queue, crashes - SUSPECT_CRASHES + 1) };
}

function countCrash(counters: Counters, job: Job): void {
  const { extras, isIsolated: wasSuspect } = job;
  // A job that was isolated at an earlier cluster version has no count.
  const crashes = Math.max(extras.crashes, wasSuspect ? SUSPECT_CRASHES : 0) + 1;
  job.hasExpired = true;
  job.isIsolated = crashes >= SUSPECT_CRASHES;
  if (job.isIsolated && !wasSuspect) counters.suspects += 1;
  const suspectsSeen = counters.suspects % 0x1_0000;
  const earlierStrikes = extras.suspectsSeen === suspectsSeen ? extras.strikes : 0;
  setExtras(job, { crashes, strikes: wasSuspect ? earlierStrikes + 1 : 0, suspectsSeen });
}

/** Forgets the crashes of a job, because a worker has survived it or it starts afresh. */
export function clearCrashes(job: Job): void {
  job.isIsolated = false;
  if (job.extras.crashes > 0) setExtras(job, { crashes: 0, strikes: 0, suspectsSeen: 0 });
}

/**
 * The same as `handleLeaseEnd`, for cluster versions 5 and 6, at which the end of a lease uses an attempt. At
 * version 6, a job is isolated from its second attempt, and only an isolated job loses its last one.
 */
export function handleOlderLeaseEnd(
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
  if (end === 'unused') job.attempts -= 1;
  else if (job.attempts >= maxAttempts) return lastAttemptEnded(end);
  return RETURN;
}

function lastAttemptEnded(end: LeaseEnd): Outcome {
  const cause = end === 'expired' ? 'expired' : 'was revoked';
  return { kind: 'dead', reason: `the lease of the worker ${cause} during the last attempt` };
}
