import { outlineSteps } from '../../protocol/client/command.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readString } from '../../protocol/msgpack/scan.ts';
import type { WallRange } from '../../raft/log-clock.ts';
import type { ClusterTime } from '../../storage/state-machine-hooks.ts';
import { type KvDatabase, readLogTime, toClusterTime } from '../database/database.ts';
import { LEASE_KEYS_MAX } from '../keys/leases.ts';
import { advanceQueues, onLeaseEnded } from '../queues/cleanup/cleanup.ts';
import type { SessionTable } from '../sessions/sessions.ts';

/** Returns whether a write starts or renews a TTL, so that log time must be current before it. */
export function isTimed(request: Request): boolean {
  if (request.session !== null || renewsTtl(request) || request.args.has('ttl')) return true;
  return outlineSteps(request).some((step) => step.hasTtl || renewsTtl(step));
}

function renewsTtl({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.renewsTtl ?? false;
}

/** Returns whether a read reports `remaining`, as any read of leases does, and may wait for the leader. */
export function readsClock({ op, args }: Request): boolean {
  if (findOperation(op, true)?.touches !== 'leases' && !args.has('withTtl')) return false;
  const mode = args.get('read');
  return mode === undefined || readString(mode) !== 'stale';
}

/** Returns the earliest cluster time at which a clock entry has work, or null if it never has. */
export function nextExpiry(database: KvDatabase): number | null {
  return earlier(nextDeadline(database), database.queues.nextDue);
}

/** Like `nextExpiry`, without the delayed jobs. */
function nextDeadline(database: KvDatabase): number | null {
  const { deadlines, state, queues, now } = database;
  const ofLeases = deadlines.nextExpiry && toClusterTime(database, deadlines.nextExpiry);
  return earlier(earlier(ofLeases, state.keyDeadlines.next), queues.nextDeadline(now));
}

export function describeClusterTime(database: KvDatabase): ClusterTime {
  const { state, queues } = database;
  const { catalog } = queues;
  return {
    logTime: () => readLogTime(database),
    nextDue: () => queues.nextDue,
    nextDeadline: () => nextDeadline(database),
    isUsed: () => state.keyDeadlines.count + catalog.count > 0,
    hasResumed: (index) =>
      database.wallClockIndex > index &&
      (state.keyDeadlines.next ?? Number.POSITIVE_INFINITY) > catalog.counters.resumedAt,
  };
}

/** Makes `nextExpiry` pass over the former expiry times of renewed sessions and leases. */
export function skipRenewed({ deadlines, sessions, state }: KvDatabase): void {
  deadlines.skipRenewed(({ kind, id }) =>
    kind === 'session' ? sessions.findExpiry(id) : state.leases.find(id)?.expiresAt,
  );
}

function earlier(first: number | null, second: number | null): number | null {
  return first === null || second === null ? (first ?? second) : Math.min(first, second);
}

/**
 * Limits the sessions, leases and keys that one clock entry expires. A lease is never split.
 */
const MAX_EXPIRED_PER_ENTRY = LEASE_KEYS_MAX;

/**
 * Advances the time and expires the sessions, leases and keys that are due. The work is limited,
 * because a mass expiry would block the event loop on every node. If any are left, the leader
 * immediately appends another clock entry.
 */
export function advanceLogTime(database: KvDatabase, ms: number, range: WallRange | null): void {
  const { rules } = database.queues;
  database.now += ms;
  database.now += rules.recordWallClock(database, range);
  database.entries += 1;
  const [{ now, deadlines, sessions, state }, logTime] = [database, readLogTime(database)];
  let budget = MAX_EXPIRED_PER_ENTRY;
  for (const { kind, id } of deadlines.due(logTime, MAX_EXPIRED_PER_ENTRY)) {
    if (budget <= 0) break;
    budget -= 1;
    if (kind === 'session') expireSession(sessions, id, logTime);
    else budget -= expireLease(database, id);
  }
  if (budget > 0) state.expireKeys(now, budget);
  advanceQueues(database);
  rules.endWallDeadlines(database, range);
}

function expireSession(sessions: SessionTable, id: number, now: number): void {
  const session = sessions.find(id);
  if (!session) return;
  if (session.expiresAt > now) sessions.reschedule(session);
  else sessions.remove(session);
}

/** Expires a lease unless it was renewed, and returns the number of deleted keys. */
function expireLease(database: KvDatabase, id: number): number {
  const { state } = database;
  const lease = state.leases.find(id);
  if (!lease) return 0;
  if (lease.expiresAt > readLogTime(database)) {
    state.leases.reschedule(lease);
    return 0;
  }
  state.revokeLease(lease);
  onLeaseEnded(database, id, 'expired', true);
  return lease.keys;
}
