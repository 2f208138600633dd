import { ROWS_PER_ENTRY } from '../queues/cleanup/cleanup.ts';
import { lastAttemptEnded, RETURN } from '../queues/settle/interruptions.ts';
import type { QueueRules } from '../queues/store.ts';
import { omitFields } from './omit-fields.ts';
import { VERSION_7 } from './queues-version-7.ts';

/** At cluster version 6, jobs have no times, and the end of a lease uses an attempt. */
export const VERSION_6: QueueRules = {
  ...VERSION_7,
  omitNewerFields: (reply) => omitFields(VERSION_7.omitNewerFields(reply), ['suspects', 'crashed']),
  omitNewerDetails: () => ({}),
  wallDeadlinesPerEntry: ROWS_PER_ENTRY,
  // A clock entry records the wall clock only after it has expired leases.
  recordWallClock: () => 0,
  readWallTime: () => 0,
  dateDeadLetter() {},
  keepsPlace: () => false,

  /** An isolated job runs alone on its lease, and busy leases get nothing meanwhile. */
  findEligibleJobs({ queues }, queue, { lease }, worker) {
    if (queue?.paused || worker?.holdsIsolatedJob) return 'none';
    if (!queue?.isolated) return 'ordinary';
    return queues.claims.holdsJobs(lease) ? 'none' : 'isolated';
  },

  /** A job is isolated from its second attempt, and only an isolated job loses its last one. */
  handleLeaseEnd(_database, { maxAttempts }, job, end) {
    if (end === 'expired') {
      if (!job.isIsolated && maxAttempts > 1)
        job.attempts = Math.min(job.attempts, maxAttempts - 1);
      job.isIsolated ||= job.attempts >= Math.min(2, maxAttempts - 1);
      job.hasExpired = true;
    }
    return job.attempts >= maxAttempts ? lastAttemptEnded(end) : RETURN;
  },
};
