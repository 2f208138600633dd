/** Relates the ID of a session or a lease to the log entry that has created it. */

/**
 * The lowest session or lease ID in a cluster that has a cluster ID. Other clusters use log indexes
 * as IDs, which are lower.
 */
export const FIRST_ID = 2 ** 47;
/** Keeps the largest ID below 2^48 - 1. */
export const ID_COUNT = 2 ** 47 - 1;

/** Returns the index of the entry that would have this ID. For an ID of another cluster, it is random. */
export function findEntryOfId(clusterId: number, id: number): number {
  return id < FIRST_ID ? id : (id - FIRST_ID + ID_COUNT - (clusterId % ID_COUNT)) % ID_COUNT;
}
