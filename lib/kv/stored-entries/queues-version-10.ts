import { purgePage } from '../queues/cleanup/removal.ts';
import { discard } from '../queues/retention/discard.ts';
import type { QueueRules } from '../queues/store.ts';
import { VERSION_11 } from './queues-version-11.ts';
import { TWO_CLOCKS } from './two-clocks.ts';

/** Cluster version 10 does not record which values a `once` key was used for, and prefetches jobs with a group. */
export const VERSION_10: QueueRules = {
  ...VERSION_11,
  ...TWO_CLOCKS,
  comparesOnceValues: false,
  prefetchesGroups: true,
  updatesSchedules: false,
  keepsNoticesOfRuns: false,
  countRemovals() {},
  indexesGroups: false,
  keepsRepeating: false,
  /** The caller's requests remove the jobs page by page, and turns pass to those that are left. */
  purgeOthers: (database, queue, after) => purgePage(database, queue, null, after),

  /** A running job is gone at once, and its worker is not notified. */
  removeRunning(database, queue, claim, ids) {
    const jobs = database.queues.detachJobs(queue, claim, ids);
    discard(database, queue, jobs);
    return jobs.length;
  },
};
