import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import type { LogTime } from '../storage/state-machine.ts';
import type { Digests } from './digests.ts';
import type { KvState } from './state.ts';
import type { ExpiryIndex } from './tables/expiry-index.ts';
import { LEASE_KEYS_MAX } from './tables/leases.ts';
import type { KvSession, SessionTable } from './tables/sessions.ts';

/** The replicated state that log entries are applied to: keys, sessions, leases and log time. */
export type KvDatabase = LogTime & {
  readonly deadlines: ExpiryIndex;
  readonly sessions: SessionTable;
  readonly state: KvState;
  /** Log time in ms. */
  now: number;
  /** The number of clock entries applied since the database was opened. */
  entries: number;
  /** The cluster ID, or 0 before one is assigned. */
  clusterId: number;
  /**
   * The cluster version at the last applied entry, or null below version 4 (applied-version.ts).
   */
  appliedVersion: number | null;
  readonly digests: Digests;
};

/**
 * Returns the expiry time for a TTL that starts now. Log time can lag by almost CLOCK_STEP_MS, so
 * that is added to ensure that nothing expires early.
 */
export function expiryTime(now: number, ttlMs: number): number {
  return now + ttlMs + CLOCK_STEP_MS;
}

/** Restarts the TTL of a session. */
export function renewSession(session: KvSession, now: number): void {
  session.expiresAt = expiryTime(now, session.ttlMs);
}

/**
 * Limits the sessions, leases and leased keys that one clock entry expires. A lease is never split.
 */
const MAX_EXPIRED_PER_ENTRY = LEASE_KEYS_MAX;

/**
 * Advances log time and expires the sessions and leases that are due. The work is limited, because
 * a mass expiry would block the event loop on every node. If any are left, the leader immediately
 * appends another clock entry.
 */
export function advanceLogTime(database: KvDatabase, ms: number): void {
  database.now += ms;
  database.entries += 1;
  const { now, deadlines, sessions, state } = database;
  let budget = MAX_EXPIRED_PER_ENTRY;
  for (const { kind, id } of deadlines.due(now, MAX_EXPIRED_PER_ENTRY)) {
    if (budget <= 0) return;
    budget -= 1;
    if (kind === 'session') expireSession(sessions, id, now);
    else budget -= expireLease(state, id, now);
  }
}

function expireSession(sessions: SessionTable, id: number, now: number): void {
  const session = sessions.find(id);
  if (!session) return;
  if (session.expiresAt > now) sessions.reschedule(session);
  else sessions.remove(session);
}

/** Expires a lease unless it was renewed, and returns the number of deleted keys. */
function expireLease(state: KvState, id: number, now: number): number {
  const lease = state.leases.find(id);
  if (!lease) return 0;
  if (lease.expiresAt > now) {
    state.leases.reschedule(lease);
    return 0;
  }
  state.revokeLease(lease);
  return lease.keys;
}
