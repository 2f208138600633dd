import { type ErrorReply, errorReply } from '../protocol/client/request.ts';
import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import type { LogTime } from '../storage/state-machine.ts';
import type { Digests } from './digests.ts';
import type { KeyValueState } from './state.ts';
import type { Deadlines } from './tables/expiry-index.ts';
import { LEASE_KEYS_MAX } from './tables/leases.ts';
import type { Session, Sessions } from './tables/sessions.ts';

/** What lives by log time, that itself, and what it holds. */
export type Expiring = LogTime & {
  readonly deadlines: Deadlines;
  readonly sessions: Sessions;
  readonly state: KeyValueState;
  now: number;
  entries: number;
  /** Which history of the cluster this is; 0 before it has one. */
  clusterHistory: number;
  /** The cluster version at the last applied entry, or null below version 4 (applied-version.ts). */
  appliedVersion: number | null;
  readonly digests: Digests;
};

/**
 * When what begins or is prolonged now will end. Log time may be behind by almost CLOCK_STEP_MS, and
 * nothing may live shorter than its ttl.
 */
export function endOf(now: number, ttlMs: number): number {
  return now + ttlMs + CLOCK_STEP_MS;
}

/** A session lives for its ttl after it was heard of last. */
export function prolong(session: Session, now: number): void {
  session.endsAt = endOf(now, session.ttlMs);
}

export function sessionExpired(session: number): ErrorReply {
  const message = `there is no session ${session}: it has ended, or never was`;
  return errorReply('SESSION_EXPIRED', message);
}

/** Sessions, leases and keys of leases that one clock entry may end; one always may. */
const ENDED_MAX = LEASE_KEYS_MAX;

/**
 * Log time moves on, and what is due ends. Very much at once would block the loop of every node: the
 * rest is left to the next clock entry, which the leader then writes at once.
 */
export function passTime(expiring: Expiring, ms: number): void {
  expiring.now += ms;
  expiring.entries += 1;
  const { now, deadlines, sessions, state } = expiring;
  let left = ENDED_MAX;
  for (const { kind, id } of deadlines.due(now, ENDED_MAX)) {
    if (left <= 0) return;
    left -= 1;
    if (kind === 'session') endSession(sessions, id, now);
    else left -= endLease(state, id, now);
  }
}

function endSession(sessions: Sessions, id: number, now: number): void {
  const session = sessions.find(id);
  if (!session) return;
  if (session.endsAt > now) sessions.putOff(session);
  else sessions.remove(session);
}

/** @returns how many keys went. */
function endLease(state: KeyValueState, id: number, now: number): number {
  const lease = state.leases.find(id);
  if (!lease) return 0;
  if (lease.endsAt > now) {
    state.leases.putOff(lease);
    return 0;
  }
  state.end(lease);
  return lease.keys;
}
