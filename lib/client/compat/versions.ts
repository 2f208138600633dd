/** Finds out what a cluster and its members support. */
import {
  FEATURES,
  type Feature,
  hasFeature,
  NEWEST_VERSION,
  OLDEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { Member, Status } from '../common/operations.ts';
import type { Arguments, RequestOptions, Result } from '../common/request.ts';

export type VersionContext = {
  readonly request: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  /** The highest cluster version that a node has reported, or 0. */
  readonly clusterVersion: () => number;
};

/**
 * Resolves to whether the cluster has enabled `feature`. A lower known version may be out of date,
 * so a node is asked again. Call it after a request has succeeded.
 */
export async function isEnabled(
  context: VersionContext,
  feature: Feature,
  limits: () => RequestOptions,
): Promise<boolean> {
  const known = context.clusterVersion();
  // The oldest releases report no version.
  if (hasFeature(known, feature) || known === 0) return known > 0;
  const { clusterVersion = 0 } = (await context.request('status', {}, limits())) as Status;
  return hasFeature(clusterVersion, feature);
}

/** Returns whether a later status could report a version that changes what this client does. */
export function mayBeUpgraded(clusterVersion: number): boolean {
  return clusterVersion < NEWEST_VERSION;
}

export function supportsLockJoin(clusterVersion: number): boolean {
  return hasFeature(clusterVersion, 'lockJoin');
}

export function supportsLockWait(clusterVersion = 0): boolean {
  return hasFeature(clusterVersion, 'lockWait');
}

/** An older cluster cannot order the writes of a session, so each must await the previous one. */
export function supportsChains(clusterVersion: number): boolean {
  return hasFeature(clusterVersion, 'orderedWrites');
}

export function supportsJobWrites(clusterVersion: number): boolean {
  return hasFeature(clusterVersion, 'jobWrites');
}

/** An older cluster needs a `queue.publish` for each job that has a key. */
export function supportsJobLabels(clusterVersion = 0): boolean {
  return hasFeature(clusterVersion, 'jobLabels');
}

export function supportsWatchSelectors(clusterVersion: number): boolean {
  return hasFeature(clusterVersion, 'watchSelectors');
}

/** Channels need no cluster version, but the release that added them also added this one. */
export function supportsChannels({ version }: Member): boolean {
  return Number(version) >= FEATURES.jobKeys;
}

/**
 * The calls that a cluster can keep in order while several are in flight.
 *
 * - `unknown`: all calls wait for the earlier ones, until the client knows more.
 * - `none`: only gets wait for earlier calls, because each write would otherwise cost a round trip.
 * - `writes`: a write can name earlier ones in `behind`.
 * - `full`: the cluster also has `get.logged`, and no limit on `behind`.
 */
export type OrderSupport = 'unknown' | 'none' | 'writes' | 'full';

/** Returns what is known after this status. A new cluster has the oldest version until all of its nodes have met. */
export function findOrderSupport(
  known: OrderSupport,
  { keyOrder, clusterVersion }: Status,
): OrderSupport {
  if (known === 'full' || (keyOrder && hasFeature(clusterVersion ?? 0, 'loggedGets')))
    return 'full';
  if (known === 'writes' || keyOrder === true) return 'writes';
  return clusterVersion === OLDEST_VERSION ? known : 'none';
}
