import { lastAttemptEnded, RETURN } from '../queues/settle/interruptions.ts';
import type { QueueRules } from '../queues/store.ts';
import { omitFields } from './omit-fields.ts';
import { VERSION_6 } from './queues-version-6.ts';
import { VERSION_7 } from './queues-version-7.ts';

/** Cluster version 5 has the first queues. They cannot look up a job, and follow only log time. */
export const VERSION_5: QueueRules = {
  ...VERSION_6,
  omitNewerFields: (reply) => omitFields(VERSION_6.omitNewerFields(reply), ['added']),
  indexesLocations: false,
  removesOnceKeys: false,
  storeRetryReason() {},
  followsWallClock: false,
  // Only version 6 runs an isolated job alone.
  findEligibleJobs: VERSION_7.findEligibleJobs,
  requeue: ({ queues }, queue, job, details) => queues.lists.add(queue, 'ready', job, details),

  handleLeaseEnd(_database, { maxAttempts }, job, end) {
    job.isIsolated ||= end === 'expired';
    return job.attempts >= maxAttempts ? lastAttemptEnded(end) : RETURN;
  },
};
