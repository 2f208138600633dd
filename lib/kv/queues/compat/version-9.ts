import { CURRENT_RULES } from '../rules.ts';
import type { QueueRules } from '../store.ts';
import { omitFields } from './omit-fields.ts';

/** Cluster version 9 has no groups, and stores the key of every job in an entry. */
export const VERSION_9: QueueRules = {
  ...CURRENT_RULES,
  omitNewerFields: (reply) => ('held' in reply ? omitFields(reply, ['held']) : reply),
  labelsKeys: false,
};
