/** Chooses the rules for an entry. No other file of the queues knows the cluster version. */

import { type Feature, hasFeature } from '../../../raft/membership/cluster-version.ts';
import { DEADLINES_PER_ENTRY, ROWS_PER_ENTRY } from '../cleanup/cleanup.ts';
import { CURRENT_RULES } from '../rules.ts';
import type { QueueRules, QueueStore } from '../store.ts';
import { indexOlderJobs } from './location-upgrade.ts';
import { listOlderRepeatingJobs } from './repeating-upgrade.ts';
import { VERSION_5 } from './version-5.ts';
import { VERSION_6 } from './version-6.ts';
import { VERSION_7 } from './version-7.ts';
import { VERSION_8 } from './version-8.ts';
import { VERSION_9 } from './version-9.ts';

/** Each set of rules with a feature of its version, the newest first. */
const RULES_BY_FEATURE: readonly (readonly [Feature, QueueRules])[] = [
  ['jobLabels', CURRENT_RULES],
  ['queueLimits', VERSION_9],
  ['deliveries', VERSION_8],
  ['crashCount', VERSION_7],
  ['jobControl', VERSION_6],
];

/** @param version The version that the applied entries have enabled (../../apply/applied-version.ts). */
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
}
