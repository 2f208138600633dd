import { DEADLINES_PER_ENTRY, passWallDeadlines } from './cleanup/cleanup.ts';
import { purgeOthers } from './cleanup/removal.ts';
import { countRemovals, removeRunning } from './cleanup/running-removal.ts';
import { retryRun } from './dead-letters/retry-dead.ts';
import { setExtras } from './job.ts';
import { isDeclaredAs, keepsPlace } from './publish/replacement.ts';
import { dueAt, findIntervalWait, limitBackoff, scheduleNextRun } from './repeat/repetition.ts';
import { handleLeaseEnd } from './settle/interruptions.ts';
import { dateDeadLetter } from './settle/run-end.ts';
import { type QueueRules, readWallTime } from './store.ts';
import { WALL_MARGIN_MS } from './tables/wall-clock.ts';
import { findEligibleJobs } from './take/take.ts';

type UpgradeRule =
  | ('continueUpgrades' | 'findUpgradeError')
  | ('resolveDue' | 'retimeOlderJobs' | 'hasOlderDueJobs');

/** The rules of the newest cluster version. Callers reach them through `QueueStore.rules`. */
export const CURRENT_RULES: Omit<QueueRules, UpgradeRule> = {
  omitNewerFields: (reply) => reply,
  omitNewerDetails: (details) => details,
  indexesLocations: true,
  indexesRepeatingJobs: true,
  indexesGroups: true,
  labelsKeys: true,
  removesOnceKeys: true,
  comparesOnceValues: true,
  updateRun: setExtras,
  storeRetryReason: ({ queues }, queue, job, reason) => queues.reasons.set(queue, job, reason),
  eraseValues: ({ queues }, jobs) => queues.values.erase(jobs),
  hasClusterTime: true,
  recordWallClock: ({ queues, now }, range) => queues.wallClock.follow(now, range),
  endWallDeadlines(database) {
    const { wallClock, rules } = database.queues;
    if (wallClock.isConfirmed && !rules.hasOlderDueJobs(database)) passWallDeadlines(database);
  },
  dueAfter: ({ now }, delayMs) => ({ readyAt: now + delayMs, wallAt: 0 }),
  dueAt: (database, at) => ({ readyAt: database.now + at - readWallTime(database), wallAt: 0 }),
  findPublishTime: (database, at) => ({
    readyAt: dueAt(database, Math.max(at, readWallTime(database))).readyAt,
    wallAt: database.queues.wallClock.keepIfUncertain(database.now, at + WALL_MARGIN_MS),
  }),
  followsWallClock: true,
  wallDeadlinesPerEntry: DEADLINES_PER_ENTRY,
  readWallTime: ({ queues, now }) => queues.wallClock.estimate(now) ?? 0,
  dateDeadLetter,
  findEligibleJobs,
  prefetchesGroups: false,
  handleLeaseEnd,
  keepsPlaceAfterShutdowns: true,
  requeue: ({ queues }, queue, job, details) => queues.lists.addLast(queue, job, details),
  keepsPlace,
  removeRunning,
  countRemovals,
  purgeOthers,
  keepsRepeating: true,
  updatesSchedules: true,
  keepsNoticesOfRuns: true,
  isDeclaredAs,
  findIntervalWait,
  scheduleNextRun,
  limitBackoff,
  retryRun,
};
