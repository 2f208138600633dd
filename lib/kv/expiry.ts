import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import type { LogTime } from '../storage/state-machine.ts';
import type { Digests } from './digests.ts';
import type { KvState } from './state.ts';
import type { ExpiryIndex } from './tables/expiry-index.ts';
import { LEASE_KEYS_MAX } from './tables/leases.ts';
import type { KvSession, SessionTable } from './tables/sessions.ts';

/** What lives by log time, that itself, and what it holds. */
export type KvDatabase = LogTime & {
  readonly deadlines: ExpiryIndex;
  readonly sessions: SessionTable;
  readonly state: KvState;
  now: number;
  entries: number;
  /** Which history of the cluster this is; 0 before it has one. */
  clusterId: number;
  /** The cluster version at the last applied entry, or null below version 4 (applied-version.ts). */
  appliedVersion: number | null;
  readonly digests: Digests;
};

/**
 * When what begins or is prolonged now will end. Log time may be behind by almost CLOCK_STEP_MS, and
 * nothing may live shorter than its ttl.
 */
export function expiryTime(now: number, ttlMs: number): number {
  return now + ttlMs + CLOCK_STEP_MS;
}

/** A session lives for its ttl after it was heard of last. */
export function renewSession(session: KvSession, now: number): void {
  session.expiresAt = expiryTime(now, session.ttlMs);
}

/** Sessions, leases and keys of leases that one clock entry may end; one always may. */
const MAX_EXPIRED_PER_ENTRY = LEASE_KEYS_MAX;

/**
 * Log time moves on, and what is due ends. Very much at once would block the loop of every node: the
 * rest is left to the next clock entry, which the leader then writes at once.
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

/** @returns how many keys went. */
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
