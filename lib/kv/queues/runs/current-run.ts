/**
 * What a job remembers across the deliveries of one run, from cluster version 8. A run ends when the job
 * succeeds, fails permanently or is replaced, and a repeating job has one for each tick.
 *
 * - `refunds` counts the deliveries that `attempts` omits.
 * - `tickAt` is the tick of the run, if the schedule no longer points to that tick.
 * - `startedAt` is the time of the first delivery, once that delivery has ended. The schedule continues from it.
 */
import { type Job, setExtras } from '../job.ts';
import type { QueueDatabase } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';

export function countDeliveries({ attempts, extras }: Job): number {
  return attempts + extras.refunds;
}

/** Gives back attempts that have started, and so still count as deliveries. */
export function refundAttempts({ queues }: QueueDatabase, job: Job, count: number): void {
  job.attempts -= count;
  queues.rules.updateRun(job, { refunds: job.extras.refunds + count });
}

/** Counts the deliveries that crashes have ended before the upgrade, so that the next is not the first. */
export function countOlderCrashes({ queues }: QueueDatabase, job: Job): void {
  if (job.hasExpired && job.extras.refunds === 0)
    queues.rules.updateRun(job, { refunds: job.extras.crashes });
}

/** Returns the tick that a job serves or waits for, or 0 if it has none. The job must not be unplanned. */
export function findRunTick({ extras }: Job, entry: KeyEntry | null): number {
  return extras.tickAt || (entry?.repeat ? entry.tick : 0);
}

export function rememberStart({ queues }: QueueDatabase, job: Job, startedAt: number): void {
  if (job.extras.hasKey && job.extras.startedAt === 0) queues.rules.updateRun(job, { startedAt });
}

export function resetRun(job: Job): void {
  job.attempts = 0;
  setExtras(job, { refunds: 0, tickAt: 0, startedAt: 0 });
}

/** Forgets the crashes and shutdowns of a job, because a worker has survived it or it starts afresh. */
export function clearInterruptions(job: Job): void {
  job.isIsolated = false;
  if (job.extras.crashes > 0) setExtras(job, { crashes: 0, strikes: 0, suspectsSeen: 0 });
  if (job.extras.shutdowns > 0) setExtras(job, { shutdowns: 0 });
}
