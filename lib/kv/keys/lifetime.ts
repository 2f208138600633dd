/**
 * What ends the life of a key, as one u48 in its row:
 *
 * - 0: nothing, the key is permanent;
 * - `TTL_BASE` plus a log time: its own TTL, which expires at that time (since cluster version 4);
 * - anything else: the lease with that ID.
 *
 * A lease ID is a log index or is at least 2^47 (session-ids.ts), so the ranges do not overlap.
 */
export type Lifetime = number;

export const PERMANENT: Lifetime = 0;
const TTL_BASE = 2 ** 46;

export function expiringAt(logTime: number): Lifetime {
  return TTL_BASE + logTime;
}

/** Returns the log time at which a key's own TTL expires, or null if it has none. */
export function expiryOf(lifetime: Lifetime): number | null {
  return lifetime >= TTL_BASE && lifetime < 2 * TTL_BASE ? lifetime - TTL_BASE : null;
}

/** Returns the ID of a key's lease, or 0 if it has none. */
export function leaseOf(lifetime: Lifetime): number {
  return expiryOf(lifetime) === null ? lifetime : 0;
}
