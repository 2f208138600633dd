/**
 * Chooses the rules by which the queues apply an entry. Each file `queues-version-N.ts` lists the
 * differences of one cluster version from the next.
 */

import { type Feature, hasFeature } from '../../raft/membership/cluster-version.ts';
import { DEADLINES_PER_ENTRY, ROWS_PER_ENTRY } from '../queues/cleanup/cleanup.ts';
import type { QueueRules, QueueStore } from '../queues/store.ts';
import { indexOlderGroups, startGroupUpgrade } from './group-upgrade.ts';
import { indexOlderJobs } from './location-upgrade.ts';
import { VERSION_5 } from './queues-version-5.ts';
import { VERSION_6 } from './queues-version-6.ts';
import { VERSION_7 } from './queues-version-7.ts';
import { VERSION_8 } from './queues-version-8.ts';
import { VERSION_9 } from './queues-version-9.ts';
import { VERSION_10 } from './queues-version-10.ts';
import { VERSION_11 } from './queues-version-11.ts';
import { listOlderRepeatingJobs } from './repeating-upgrade.ts';

/** Each set of rules with a feature of its version, the newest first. */
const RULES_BY_FEATURE: readonly (readonly [Feature, QueueRules])[] = [
  ['onceChecksums', VERSION_11],
  ['jobLabels', VERSION_10],
  ['queueLimits', VERSION_9],
  ['deliveries', VERSION_8],
  ['crashCount', VERSION_7],
  ['jobControl', VERSION_6],
];

/** @param version The version that the applied entries have enabled (applied-version.ts). */
export function chooseRules(version: number | null): QueueRules {
  return RULES_BY_FEATURE.find(([feature]) => hasFeature(version ?? 0, feature))?.[1] ?? VERSION_5;
}

/**
 * Adapts the queues to a configuration entry that has been applied, and starts to build the indexes
 * that its version adds.
 *
 * @param isRestored Whether the entry has replaced the cluster ID.
 */
export function onConfiguration(
  queues: QueueStore,
  version: number | null,
  isRestored: boolean,
): void {
  const [before, rules] = [queues.rules, chooseRules(version)];
  queues.rules = rules;
  if (isRestored && rules.followsWallClock) queues.catalog.counters.isRestored = 1;
  if (rules.indexesRepeatingJobs && !before.indexesRepeatingJobs)
    listOlderRepeatingJobs(queues, DEADLINES_PER_ENTRY);
  if (rules.indexesLocations && !before.indexesLocations) {
    queues.locations.isEnabled = true;
    if (queues.catalog.isUsed) indexOlderJobs(queues, ROWS_PER_ENTRY);
  }
  if (rules.indexesGroups && !before.indexesGroups) {
    startGroupUpgrade(queues);
    indexOlderGroups(queues, ROWS_PER_ENTRY);
  }
}
