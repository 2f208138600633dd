import type { Configuration, Member, NodeId } from '../types.ts';

/**
 * Cluster versions and the features that they enable.
 *
 * During a rolling upgrade, the previous release and this one run side by side. A node therefore does
 * not send or store anything that the previous release cannot read until the cluster has enabled the
 * newest version. The version is part of the configuration, and the leader raises it once every member
 * supports it (see `raiseClusterVersion`).
 *
 * Lower versions occur only in stored data and in the first entries of every log. The state machine
 * applies each entry by the rules of the version at its position.
 */

/** The version at which every log starts. A configuration that names none has it. */
export const OLDEST_VERSION = 1;
/** The version of the previous release. Every peer must support it. */
export const PREVIOUS_VERSION = 10;
/** The highest cluster version that this release supports. */
export const NEWEST_VERSION = 11;

/**
 * The cluster version that introduced each feature that stored data depends on. Code asks for a
 * feature by name, or reads the `since` column of the table of operations, and never has a number.
 */
export const FEATURES = {
  /** The configuration carries a cluster ID (see cluster-id.ts). */
  clusterId: 3,
  /** `cas` accepts a lease, and a write accepts `lease: "keep"`. */
  keepLease: 3,
  /** The database records the cluster version (see lib/kv/stored-entries/applied-version.ts). */
  appliedVersion: 4,
  /** A custom state machine may use the name of an operation of this or a later version. */
  sharedNames: 4,
  /** A key can have a TTL of its own, without a lease. */
  keyTtl: 4,
  /** `range` and `changes` can report the lease of each key. */
  leasesInReads: 4,
  /**
   * When `cas` and `txn` compare values, they ignore the order of map entries, whatever the type of
   * the map's keys (see lib/kv/stored-entries/applied-version.ts).
   */
  canonicalEquality: 4,
  /** `cas` and `txn` accept the condition `{created: n}`. */
  createdCondition: 5,
  /** The database has work queues. */
  queues: 5,
  /** Deleting a queue removes the rows of its deduplication keys (see lib/kv/queues/tables/once-keys.ts). */
  onceKeyRemoval: 6,
  /** `queue.release` accepts a `delay` for jobs that are `unused`. */
  unusedDelay: 6,
  /**
   * Jobs have priorities and unique keys, can be looked up and removed, and follow the wall clock.
   * Queues can be paused (see lib/kv/queues/store.ts).
   */
  jobControl: 6,
  /** Jobs can have keys, which lets them be replaced and repeat (see lib/kv/queues/tables/job-keys.ts). */
  jobKeys: 7,
  /** Jobs record their times and can have their own limit of attempts. Dead letters can expire. */
  jobTimes: 7,
  /** Crashes are counted apart from attempts, and workers can prefetch (see lib/kv/queues/settle/crashes.ts). */
  crashCount: 7,
  /** The result of an `increment` with a TTL has `remaining`. Sessions store results. */
  counterRemaining: 7,
  /** The TTL of a key or a lease can be longer than a year. */
  longTtl: 7,
  /** Jobs count their deliveries and shutdowns, and queues have `redeliver` (see lib/kv/queues/settle/interruptions.ts). */
  deliveries: 8,
  /** The leader offers session IDs, so that a write can share a commit with `session.open`. */
  sessionOffers: 8,
  /** A publish or a `txn` in a session can depend on an earlier write, which it names in `follows`. */
  orderedWrites: 8,
  /** The run of a repeating job is independent of its schedule (see lib/kv/queues/repeat/repetition.ts). */
  runTicks: 8,
  /** One write grants a lease and queues for a lock (see lib/kv/operations/locks.ts). */
  lockJoin: 8,
  /** A restored cluster skips the terms and revisions that the original may have used (see restore.ts). */
  revisionGaps: 8,
  /** Leases and queues can have an owner, which gets only a share of them (see lib/kv/owners.ts). */
  owners: 8,
  /** A write in a session can say that a job's handler makes it, with `fromJob`. */
  jobWrites: 8,
  /** Any write in a session can name earlier writes that it must not overtake. */
  keyOrder: 9,
  /** Queues have `rateLimit` and `maxRunning`, and delayed jobs can be promoted. */
  queueLimits: 9,
  /** Queues keep completed jobs with their results, and jobs report progress (see lib/kv/queues/settle/completion.ts). */
  jobHistory: 9,
  /** Nodes publish single keys and bundles of watches, and `changes` accepts `keys` and `prefixes`. */
  watchSelectors: 9,
  /** A job that shutdowns have delayed keeps its place in the queue. */
  keptPlaces: 9,
  /** A waiter for a lock parks `lock.wait` on a node, and `lease.revoke` accepts `deleteKey`. */
  lockWait: 9,
  /** `get.logged` reads a key through the log, so that a later write can name it in `behind`. */
  loggedGets: 10,
  /** A full session drops only its large replies (see lib/kv/apply/session-replies.ts). */
  largeReplies: 10,
  /** `behind` can be a bitmap, which names any number of a session's writes. */
  behindBitmap: 10,
  /** `queue.jobs` can list dead letters by the time of their failure. */
  newestFailures: 10,
  /** One publish can give each job its own key, which is stored with the job (see lib/kv/queues/labels.ts). */
  jobLabels: 10,
  /** Jobs can belong to groups (see lib/kv/queues/groups/turns.ts). */
  jobGroups: 10,
  /** Queues have `deadLetterQueue` (see lib/kv/queues/dead-letters/notices.ts). */
  deadLetterQueues: 10,
  /** A publish reports whether its `once` key was used for other values (see lib/kv/queues/tables/once-keys.ts). */
  onceChecksums: 11,
  /** Queues count the delayed jobs that wait for a retry (see lib/kv/queues/tables/job-lists.ts). */
  retryCount: 11,
  /** A `range` step without a `limit` returns all of its keys, or its `txn` is rejected. */
  wholeRangeSteps: 11,
  /** Groups can be listed, counted and purged, and a purge keeps repeating jobs (see lib/kv/queues/tables/job-groups.ts). */
  groupIndex: 11,
  /** A group can be paused, and queues have `rateLimitPerGroup` (see lib/kv/queues/groups/gates.ts). */
  groupLimits: 11,
  /** A removed job keeps running until its worker has learned of that (see lib/kv/queues/cleanup/running-removal.ts). */
  jobRemoval: 11,
  /** `repeat` implies `replace`, also for a job with a group (see lib/kv/queues/publish/replacement.ts). */
  scheduleUpdates: 11,
  /** A failed run always leaves a notice, and `queue.forward` names its queues (see lib/kv/queues/dead-letters/notices.ts). */
  waitingNotices: 11,
  /** Keys and jobs follow cluster time, which counts downtime (see docs/internals/design-decisions.md#time). */
  clusterTime: 11,
  /** `lease.revoke` accepts `crashed` (see lib/server/embed/ended-workers.ts). */
  crashReports: 11,
} as const satisfies Record<string, number>;

export type Feature = keyof typeof FEATURES;

/** Returns true if `version` includes `feature`, whether a cluster enables it or a node supports it. */
export function hasFeature(version: number, feature: Feature): boolean {
  return version >= FEATURES[feature];
}

/** Returns the cluster version that a configuration enables. */
export function enabledVersion({ version }: Pick<Configuration, 'version'>): number {
  return version ?? OLDEST_VERSION;
}

/**
 * Returns true if `feature` may be used.
 *
 * @param configuration A committed configuration. An uncommitted one may be replaced, together with
 * its guarantee that every member supports the feature. A committed one is in the log of every
 * future leader, so the feature is never disabled again.
 */
export function isFeatureEnabled(
  configuration: Pick<Configuration, 'version'>,
  feature: Feature,
): boolean {
  return hasFeature(enabledVersion(configuration), feature);
}

/** Returns the highest version that a member supports, or the oldest if it has not reported one. */
export function maxSupportedVersion({ version }: Pick<Member, 'version'>): number {
  return version ?? OLDEST_VERSION;
}

/** Returns the highest version that a node supports with the setting `clusterVersion`. */
export function supportedVersion({ clusterVersion }: { readonly clusterVersion: number }): number {
  return Math.max(clusterVersion, PREVIOUS_VERSION);
}

/**
 * Returns the highest version that a member allows the cluster to enable. One that supports less than
 * the previous version is rejected anyway. One that has never started must not delay a new cluster.
 *
 * @param hasReplied whether the member is known to be running, although it may have no record yet.
 */
export function allowedVersion({ version, incarnation }: Member, hasReplied = false): number {
  const isUnseen = version === undefined && incarnation === null && !hasReplied;
  return isUnseen ? NEWEST_VERSION : Math.max(version ?? OLDEST_VERSION, PREVIOUS_VERSION);
}

/**
 * Returns the configuration with the highest version that all members allow, or null if that is enabled
 * already. The version is never lowered, because its features may have been used.
 */
export function raiseClusterVersion(
  current: Configuration,
  leader: NodeId,
  hasReplied: (id: NodeId) => boolean,
): Configuration | null {
  const enabled = enabledVersion(current);
  // This runs on every turn, so return early in the common case.
  if (enabled >= NEWEST_VERSION) return null;
  // The entry that records the leader's own version also records those of the nodes that it has met.
  const own = current.members.find(({ id }) => id === leader)?.version ?? OLDEST_VERSION;
  if (own < PREVIOUS_VERSION) return null;
  const version = Math.min(...current.members.map((it) => allowedVersion(it, hasReplied(it.id))));
  return version > enabled ? { ...current, version } : null;
}

/** Returns advice for the operator of a node that does not support `version`. */
export function upgradeAdvice(version: number): string {
  return version > NEWEST_VERSION
    ? `upgrade raftmq to a release that supports cluster version ${version}`
    : `remove the clusterVersion setting, or set it to ${version}`;
}
