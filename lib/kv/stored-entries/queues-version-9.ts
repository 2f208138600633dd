import type { QueueRules } from '../queues/store.ts';
import { omitFields } from './omit-fields.ts';
import { VERSION_10 } from './queues-version-10.ts';

/** Cluster version 9 has no groups, and stores the key of every job in an entry. */
export const VERSION_9: QueueRules = {
  ...VERSION_10,
  omitNewerFields: (reply) => ('held' in reply ? omitFields(reply, ['held']) : reply),
  labelsKeys: false,
};
