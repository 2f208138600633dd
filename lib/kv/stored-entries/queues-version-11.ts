import { errorReply } from '../../protocol/client/request.ts';
import { DEADLINES_PER_ENTRY, ROWS_PER_ENTRY } from '../queues/cleanup/cleanup.ts';
import { RETIMING } from '../queues/cleanup/retiming.ts';
import { CURRENT_RULES } from '../queues/rules.ts';
import type { QueueRules } from '../queues/store.ts';
import { indexOlderGroups } from './group-upgrade.ts';
import { indexOlderJobs } from './location-upgrade.ts';
import { listOlderRepeatingJobs } from './repeating-upgrade.ts';

const UPGRADING = errorReply(
  'NOT_READY',
  'the cluster is still indexing the jobs from before its upgrade; retry shortly',
);

const NEEDS_LOCATIONS = ['queue.get', 'queue.remove', 'queue.promote', 'queue.result'];
const NEEDS_GROUPS = ['queue.groups', 'queue.purge'];
const SELECTS_GROUP = ['queue.info', 'queue.jobs', 'queue.dead', 'queue.retry', 'queue.purge'];

/** Cluster version 11 has the current rules. It may still have to index the jobs of earlier versions. */
export const VERSION_11: QueueRules = {
  ...CURRENT_RULES,
  ...RETIMING,

  continueUpgrades(queues) {
    const { counters } = queues.catalog;
    if (counters.isUpgrading === 1) indexOlderJobs(queues, ROWS_PER_ENTRY);
    if (counters.unlistedFrom > 0) listOlderRepeatingJobs(queues, DEADLINES_PER_ENTRY);
    indexOlderGroups(queues, ROWS_PER_ENTRY);
  },

  findUpgradeError({ catalog: { counters } }, { op, repeating, group }) {
    const needsGroups = (group ? SELECTS_GROUP : NEEDS_GROUPS).includes(op);
    if (counters.isIndexingGroups === 1 && needsGroups) return UPGRADING;
    if (counters.isUpgrading === 1 && NEEDS_LOCATIONS.includes(op)) return UPGRADING;
    if (counters.unlistedFrom === 0) return null;
    return (op === 'queue.jobs' ? repeating : op === 'queue.purge') ? UPGRADING : null;
  },
};
