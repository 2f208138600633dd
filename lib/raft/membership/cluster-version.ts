import type { Configuration, Member, NodeId } from '../types.ts';

/**
 * Which version of the cluster has which feature. Programs of several versions run side by side while
 * a cluster is upgraded node by node, so what an older program could not read is not sent and not
 * written before the cluster has switched it on: a version in its configuration, which the leader
 * raises once every member speaks it (membership.ts).
 *
 * Reading is not gated: a program reads all that it knows, whatever is switched on.
 */

/** What a program speaks that names no version, and a configuration that has none. */
export const OLDEST_VERSION = 1;
/** What this program speaks at most. */
export const NEWEST_VERSION = 4;

/** The features, each with the version that it came with. A feature stays once it is here. */
const FEATURES = {
  /** Snapshots say up to which version each member speaks. */
  memberVersions: 2,
  /** A snapshot names the entry of its configuration. */
  configurationIndex: 2,
  /** The cluster is known by its history, which its configuration names (history.ts). */
  clusterId: 3,
  /** A member is told that its disk has lost what it had acknowledged, once its own program speaks this. */
  logRegression: 3,
  /** `cas` and `txn` ignore the order of map entries for keys of any type (same-value.ts). */
  canonicalEquality: 4,
} as const satisfies Record<string, number>;

export type Feature = keyof typeof FEATURES;

/** The version that a configuration has switched on. */
export function enabledVersion({ version }: Pick<Configuration, 'version'>): number {
  return version ?? OLDEST_VERSION;
}

/**
 * True if a feature may be used.
 *
 * @param configuration a committed one. One that is only in the log may be replaced, and with it the
 *   promise that every member can read what the feature writes; one that is committed is in the log
 *   of every leader to come, so a feature that was used once is never switched off again.
 */
export function isFeatureEnabled(
  configuration: Pick<Configuration, 'version'>,
  feature: Feature,
): boolean {
  return enabledVersion(configuration) >= FEATURES[feature];
}

/** Up to which version a member's program speaks, as far as it has told: the oldest, if it has not. */
export function maxSupportedVersion({ version }: Pick<Member, 'version'>): number {
  return version ?? OLDEST_VERSION;
}

/** The version that all members speak, voters and learners. */
export function maxCommonVersion(configuration: Configuration): number {
  const { members, voters, learners } = configuration;
  const isKnown = (id: NodeId): boolean => members.some((member) => member.id === id);
  const areAllKnown = voters.every(isKnown) && learners.every(isKnown);
  if (members.length === 0 || !areAllKnown) return OLDEST_VERSION;
  return Math.min(...members.map(maxSupportedVersion));
}

/**
 * A configuration as a snapshot holds it. Before version 2 that has none of what members tell of their
 * programs: a receiver makes the label of the file anew from what it has read, and programs that know
 * no versions read none, so that the checksum would not be the same.
 */
export function forSnapshot(configuration: Configuration): Configuration {
  if (isFeatureEnabled(configuration, 'memberVersions')) return configuration;
  if (configuration.members.every(({ version }) => version === undefined)) return configuration;
  const members = configuration.members.map(({ version: _, ...member }) => member);
  return { ...configuration, members };
}

/** What an operator does about a program that does not speak a version. */
export function upgradeAdvice(version: number): string {
  return version > NEWEST_VERSION
    ? `upgrade raftmq to a release that supports cluster version ${version}`
    : `remove the clusterVersion setting, or set it to ${version}`;
}
