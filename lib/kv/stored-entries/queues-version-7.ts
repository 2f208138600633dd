import { SUSPECT_CRASHES } from '../../protocol/suspects.ts';
import {
  EARLY_MS_MAX,
  findIntervalTick,
  isFromWrongClock,
  runEarly,
  scheduleTick,
} from '../queues/repeat/repetition.ts';
import { discard } from '../queues/retention/discard.ts';
import {
  endOnlyAttempt,
  handleCrash,
  RETURN,
  survivesInterruption,
} from '../queues/settle/interruptions.ts';
import { type QueueRules, readWallTime } from '../queues/store.ts';
import { omitFields } from './omit-fields.ts';
import { VERSION_8 } from './queues-version-8.ts';

/** Cluster version 7 counts no deliveries or shutdowns, and does not separate a run from its schedule. */
export const VERSION_7: QueueRules = {
  ...VERSION_8,
  omitNewerFields: (reply) =>
    omitFields(VERSION_8.omitNewerFields(reply), ['repeating', 'delivery', 'tickAt']),
  omitNewerDetails: (details) =>
    omitFields(VERSION_8.omitNewerDetails(details), [
      'deliveries',
      'shutdowns',
      'tickAt',
      'replacement',
    ]),
  indexesRepeatingJobs: false,
  updateRun() {},
  eraseValues() {},
  isDeclaredAs: () => false,
  limitBackoff: (_database, _queue, _job, backoffMs) => backoffMs,

  /** A job is isolated as soon as it is a suspect. */
  handleLeaseEnd(database, queue, job, end) {
    if (!survivesInterruption(queue, job)) return endOnlyAttempt(job, end);
    job.attempts -= 1;
    return end === 'expired' ? handleCrash(database, queue, job, SUSPECT_CRASHES) : RETURN;
  },

  findIntervalWait(database, knownTick, everyMs, requestedMs) {
    const afterMs = isFromWrongClock(database, requestedMs) ? readWallTime(database) : requestedMs;
    return { tick: findIntervalTick(knownTick, everyMs, afterMs) };
  },

  scheduleNextRun(database, queue, job, entry, startedAt) {
    const ignoresTick = entry.tick - startedAt > EARLY_MS_MAX;
    const afterMs = ignoresTick ? startedAt : Math.max(startedAt, entry.tick);
    return scheduleTick(database, queue, job, entry, afterMs);
  },

  /** A running job cannot owe a run. */
  retryRun(database, queue, dead, { row }, entry) {
    if (row === null) return false;
    database.queues.lists.remove(queue, dead);
    discard(database, queue, [dead.run]);
    runEarly(database, queue, row, entry);
    return true;
  },
};
