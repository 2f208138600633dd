import type { Equality } from '../../protocol/msgpack/equal.ts';
import {
  enabledVersion,
  FEATURES,
  type Feature,
  hasFeature,
  isFeatureEnabled,
} from '../../raft/membership/cluster-version.ts';
import type { Configuration } from '../../raft/types.ts';
import type { KvDatabase } from './expiry.ts';

/**
 * The cluster version as the state machine sees it. It comes from applied configuration entries and
 * is stored in the database, so it depends only on the log position, including after a restart, a
 * rebuild, a snapshot install or a restore. The version in the Raft state is not usable here,
 * because it can be ahead of the entry that is being applied.
 *
 * Versions below 4 are not recorded. Until version 4 is enabled, the database therefore has the
 * same content as on a node that runs an older release, and the two can exchange snapshots.
 */

const LAST_UNRECORDED_VERSION = FEATURES.appliedVersion - 1;

/** Records the version of a configuration entry that is being applied. */
export function applyClusterVersion(database: KvDatabase, configuration: Configuration): void {
  if (!isFeatureEnabled(configuration, 'appliedVersion')) return;
  database.appliedVersion = enabledVersion(configuration);
  database.state.version4Rev ??= database.state.rev;
}

/**
 * Returns the version at which the next entry is parsed. If an entry needs a later one, an older
 * release rejects it, so this release must do the same.
 */
export function parsingVersion({ appliedVersion }: KvDatabase): number {
  return appliedVersion ?? LAST_UNRECORDED_VERSION;
}

/** Returns true if the entries applied so far have enabled a feature of version 4 or later. */
export function hasApplied({ appliedVersion: version }: KvDatabase, feature: Feature): boolean {
  return version !== null && hasFeature(version, feature);
}

/** Returns the rules by which the next entry compares values. */
export function equalityRules(database: KvDatabase): Equality {
  if (hasApplied(database, 'canonicalEquality')) return 'canonical';
  // The rules of version 3 start at the entry that assigns the cluster ID.
  return database.clusterId === 0 ? 'basic' : 'timestamps';
}
