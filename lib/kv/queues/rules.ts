import { DEADLINES_PER_ENTRY } from './cleanup.ts';
import { handleLeaseEnd } from './interruptions.ts';
import { setExtras } from './job.ts';
import { findIntervalWait, limitBackoff, scheduleNextRun } from './repetition.ts';
import { isDeclaredAs, keepsPlace } from './replacement.ts';
import { retryRun } from './retry-dead.ts';
import { dateDeadLetter } from './run-end.ts';
import type { QueueRules } from './store.ts';
import { findEligibleJobs } from './take.ts';

/** The rules of the newest cluster version. Callers reach them through `QueueStore.rules`. */
export const CURRENT_RULES: QueueRules = {
  omitNewerFields: (reply) => reply,
  omitNewerDetails: (details) => details,
  indexesLocations: true,
  indexesRepeatingJobs: true,
  removesOnceKeys: true,
  updateRun: setExtras,
  storeRetryReason: ({ queues }, queue, job, reason) => queues.reasons.set(queue, job, reason),
  eraseValues: ({ queues }, jobs) => queues.values.erase(jobs),
  followsWallClock: true,
  wallDeadlinesPerEntry: DEADLINES_PER_ENTRY,
  readWallTime: ({ queues, now }) => queues.wallClock.estimate(now) ?? 0,
  dateDeadLetter,
  findEligibleJobs,
  handleLeaseEnd,
  keepsPlaceAfterShutdowns: true,
  requeue: ({ queues }, queue, job, details) => queues.lists.addLast(queue, job, details),
  keepsPlace,
  isDeclaredAs,
  findIntervalWait,
  scheduleNextRun,
  limitBackoff,
  retryRun,
};
