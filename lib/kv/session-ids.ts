import type { Configuration, Index } from '../raft/types.ts';
import type { KvDatabase } from './expiry.ts';

/** Numbers given in a cluster with a history begin here; those of one without are indexes, and below. */
const FIRST_ID = 2 ** 47;
/** So that the largest number is below 2^48 - 1. */
const ID_COUNT = 2 ** 47 - 1;

/**
 * The number of the session or lease that the entry at `index` opens. It is never given twice: within a
 * history each entry gives another one, and where a cluster is founded anew, restored or recovered, and
 * its log has the same indexes once more, they are counted from somewhere else. So whoever brings a
 * number from before is told that there is none.
 *
 * @param history of the cluster, or 0.
 */
export function idForEntry(clusterId: number, index: Index): number {
  return clusterId === 0 ? index : FIRST_ID + ((clusterId + index) % ID_COUNT);
}

/**
 * A configuration tells which history this is. The sessions of the one before end with it: what they say
 * of writes is true of a log that went on elsewhere. Leases live on, and the keys that they hold.
 */
export function applyClusterId(database: KvDatabase, { history }: Configuration): void {
  if (history === undefined || history === database.clusterId) return;
  if (database.clusterId !== 0) database.sessions.clear();
  database.clusterId = history;
  database.digests.reset();
}
