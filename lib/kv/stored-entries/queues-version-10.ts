import type { QueueRules } from '../queues/store.ts';
import { VERSION_11 } from './queues-version-11.ts';

/** Cluster version 10 does not record which values a `once` key was used for, and prefetches jobs with a group. */
export const VERSION_10: QueueRules = {
  ...VERSION_11,
  comparesOnceValues: false,
  prefetchesGroups: true,
};
