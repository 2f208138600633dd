/**
 * This folder has the rules for the log entries of earlier cluster versions. Stored logs and backups need
 * them permanently: a node replays its log after a host crash, and today's rules would give another result.
 * Nothing else in lib/kv knows the cluster versions.
 *
 * The version of an entry comes from the applied configuration entries and is stored in the database, so it
 * depends only on the log position, including after a restart, a rebuild, a snapshot install or a restore.
 * The version in the Raft state is not usable here, because it can be ahead of the entry that is being applied.
 */
import type { Equality } from '../../protocol/msgpack/equal.ts';
import {
  enabledVersion,
  FEATURES,
  type Feature,
  hasFeature,
  isFeatureEnabled,
} from '../../raft/membership/cluster-version.ts';
import type { Configuration } from '../../raft/types.ts';
import type { KvDatabase } from '../database/database.ts';

/** Versions below 4 are not recorded, so that a replay yields the rows that their releases stored. */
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
function hasApplied({ appliedVersion: version }: KvDatabase, feature: Feature): boolean {
  return version !== null && hasFeature(version, feature);
}

/** Returns the rules by which the next entry compares values. */
export function equalityRules(database: KvDatabase): Equality {
  if (hasApplied(database, 'canonicalEquality')) return 'canonical';
  // The rules of version 3 start at the entry that assigns the cluster ID.
  return database.clusterId === 0 ? 'basic' : 'timestamps';
}

/** Returns the limit of a `range` step that has none. */
export function defaultStepLimit(database: KvDatabase): number {
  return hasApplied(database, 'wholeRangeSteps') ? Infinity : 100;
}

/** Returns whether a write waits for those that it names in `behind`. */
export function checksKeyOrder(database: KvDatabase): boolean {
  return hasApplied(database, 'keyOrder');
}

/** Returns whether a full session drops only its large replies, instead of its oldest ones. */
export function keepsSmallReplies(database: KvDatabase): boolean {
  return hasApplied(database, 'largeReplies');
}

/** Returns whether the result of an `increment` with a TTL has `remaining`. */
export function reportsCounterTtl(database: KvDatabase): boolean {
  return hasApplied(database, 'counterRemaining');
}
