import { FIRST_ID, ID_COUNT } from '../../protocol/client/entry-ids.ts';
import type { Configuration, Index } from '../../raft/types.ts';
import type { KvDatabase } from '../apply/expiry.ts';

/**
 * Returns the ID of the session or lease that the entry at `index` creates.
 *
 * IDs are never reused. A cluster that is re-created, restored or recovered reuses log indexes, but
 * its new cluster ID offsets them differently. A client that presents an old ID therefore gets an
 * expiry error instead of another client's session or lease.
 *
 * @param clusterId 0 if the cluster has none.
 */
export function idForEntry(clusterId: number, index: Index): number {
  return clusterId === 0 ? index : FIRST_ID + ((clusterId + index) % ID_COUNT);
}

/**
 * Records the cluster ID of a configuration entry. If it replaces another ID, all sessions are
 * closed, because their cached replies describe a different log. Leases and their keys are kept.
 */
export function applyClusterId(database: KvDatabase, { history }: Configuration): void {
  if (history === undefined || history === database.clusterId) return;
  if (database.clusterId !== 0) database.sessions.clear();
  database.clusterId = history;
  database.digests.reset();
}
