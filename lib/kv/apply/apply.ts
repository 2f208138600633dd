import { readBehind } from '../../protocol/client/behind.ts';
import { isWrite, parseCommand } from '../../protocol/client/command.ts';
import {
  decodeInPlace,
  type ErrorReply,
  errorReply,
  isInvalid,
  type Reply,
  type Request,
  STORED_NUMBER_MAX,
} from '../../protocol/client/request.ts';
import { isOfferedId, readFollows } from '../../protocol/client/sessions.ts';
import { type Entry, payloadOf } from '../../raft/log/entry.ts';
import { decodeClock, decodeWallClock } from '../../raft/log-clock.ts';
import { decodeConfiguration } from '../../raft/membership/codec.ts';
import { decodeNoop } from '../../raft/restore.ts';
import type { Index } from '../../raft/types.ts';
import type { Applied, ApplyBudget } from '../../storage/state-machine.ts';
import { advanceWallClock } from '../queues/cleanup/cleanup.ts';
import { onConfiguration } from '../queues/compat/versions.ts';
import { isErrorReply } from '../reads.ts';
import { applyClusterId, idForEntry } from '../sessions/session-ids.ts';
import { cacheReply, findCachedReply } from '../sessions/session-replies.ts';
import { hasSucceeded } from '../sessions/sessions.ts';
import { notAWrite, rewordForClient, sessionExpired } from '../stored-errors.ts';
import { executeWrite } from '../writes.ts';
import { applyClusterVersion, hasApplied, parsingVersion } from './applied-version.ts';
import { advanceLogTime, type KvDatabase, renewSession } from './expiry.ts';
import { AppliedPuts, applyFastPut, READ_AHEAD_ENTRIES, readAhead } from './fast-put.ts';

/**
 * Applies consecutive log entries. An invalid command has no effect and produces the same error
 * reply on every node.
 *
 * @param budget Once it is used up, the remaining entries are left unapplied.
 */
export function applyEntries(
  database: KvDatabase,
  entries: readonly Entry[],
  budget?: ApplyBudget,
): readonly Applied[] {
  const { state } = database;
  const applied: Applied[] = [];
  const endRev = state.rev + (budget?.maxChanges ?? Number.POSITIVE_INFINITY);
  let isTimeUp = false;
  let first = 0;
  /** Reports the fast-path puts before the entry at `end` as a single result. */
  const flushPuts = (end: number): void => {
    const count = end - first;
    if (count > 0) applied.push(new AppliedPuts(entries, first, count, state.rev - count + 1));
    first = end + 1;
  };
  let i = 0;
  for (; i < entries.length && state.rev < endRev && !isTimeUp; i += 1) {
    const entry = entries[i] as Entry;
    if (i % READ_AHEAD_ENTRIES === 0) readAhead(database, entries, i);
    const isFastPut = applyFastPut(database, entry, i % READ_AHEAD_ENTRIES);
    if (!isFastPut) {
      flushPuts(i);
      applied.push(applyEntry(database, entry));
    }
    // An entry can be slow without changing anything, as when a txn reads many ranges.
    if (!isFastPut || (i + 1) % READ_AHEAD_ENTRIES === 0) isTimeUp = budget?.isTimeUp() ?? false;
    if (database.digests.isDue(entry.index)) recordDigest(database, entry.index);
  }
  flushPuts(i);
  return applied;
}

function recordDigest(database: KvDatabase, index: Index): void {
  const { clusterId, digests, state, now, sessions, queues } = database;
  if (clusterId === 0) return;
  const counters = [state.rev, now, sessions.count, state.leases.count];
  if (state.isVersion4) counters.push(state.keyDeadlines.count, ...queues.digestCounters);
  digests.record(index, counters);
}

function applyEntry(database: KvDatabase, entry: Entry): Applied {
  let reply: Reply | ErrorReply | null = null;
  database.queues.term = entry.term;
  if (entry.kind === 'command') reply = applyCommand(database, entry);
  else if (entry.kind === 'clock') applyClock(database, payloadOf(entry));
  else if (entry.kind === 'config') applyConfiguration(database, entry);
  else applyNoop(database, entry);
  if (reply?.ok === false) reply = rewordForClient(reply);
  return { index: entry.index, reply, changes: database.state.drainChanges() };
}

function applyNoop({ state, queues }: KvDatabase, entry: Entry): void {
  const rev = decodeNoop(payloadOf(entry));
  if (rev === null) return;
  state.skipTo(rev);
  // A backup may be too old to have a cluster ID, whose change would reveal the restore.
  queues.catalog.counters.isRestored = 1;
}

function applyClock(database: KvDatabase, payload: Uint8Array): void {
  const [ms, wallMs] = [decodeClock(payload), decodeWallClock(payload)];
  // The jobs of the leases that this entry expires must not be dated by the clock before a downtime.
  if (wallMs !== null && hasApplied(database, 'jobTimes'))
    database.queues.wallClock.record(database.now + ms, wallMs);
  advanceLogTime(database, ms);
  if (wallMs !== null) advanceWallClock(database, wallMs);
}

function applyConfiguration(database: KvDatabase, entry: Entry): void {
  const configuration = decodeConfiguration(payloadOf(entry));
  if (typeof configuration === 'string') return;
  const previousId = database.clusterId;
  applyClusterId(database, configuration);
  applyClusterVersion(database, configuration);
  onConfiguration(
    database.queues,
    database.appliedVersion,
    previousId !== 0 && previousId !== database.clusterId,
  );
}

function applyCommand(database: KvDatabase, entry: Entry): Reply | ErrorReply {
  const request = decodeInPlace(payloadOf(entry));
  return isInvalid(request) ? request.refusal : applyDecoded(database, request, entry.index);
}

/** Applies the request of the entry at `index`, either to the database or to a fork of it. */
export function applyDecoded(
  database: KvDatabase,
  request: Request,
  index: Index,
  checksOrder = hasApplied(database, 'keyOrder'),
): Reply | ErrorReply {
  const { session, seq } = request;
  if (session === null || seq === null) return applyRequest(database, request, index);
  return applyDeduplicated(database, request, session, seq, index, checksOrder);
}

/**
 * Like `applyDecoded`, for a fork that lacks the writes in progress. Those may open the session of this
 * write or be ahead of it, so the write must not seem to be free of cost without them.
 */
export function applyAhead(database: KvDatabase, request: Request, index: Index): void {
  const { session: id } = request;
  const awaitsSession = id !== null && isOfferedId(id) && database.sessions.find(id) === null;
  if (awaitsSession || readFollows(request) !== null) applyRequest(database, request, index);
  else applyDecoded(database, request, index, false);
}

/**
 * Applies a write that belongs to a session exactly once, however often it appears in the log. A
 * duplicate gets the cached reply (Raft thesis §6.3). Replies are cached per seq, so the writes of
 * a session may arrive in any order, unless they name others in `behind` or `follows`.
 */
function applyDeduplicated(
  database: KvDatabase,
  request: Request,
  id: number,
  seq: number,
  index: Index,
  checksOrder: boolean,
): Reply | ErrorReply {
  const session = database.sessions.find(id);
  if (!session) return sessionExpired(id);
  renewSession(session, database.now);
  // Only an older leader proposes a seq that the reply cache cannot store. Older nodes apply such a
  // write without deduplicating it, so this node does the same.
  if (seq > STORED_NUMBER_MAX) return applyRequest(database, request, index);
  session.replies.evictThrough(request.acked);
  const cached = findCachedReply(session, seq);
  if (cached) return cached;
  // This reply is not cached, so that the same seq can be applied once the earlier write has been.
  const behind = checksOrder && readBehind(request)?.seqs.find((it) => !session.replies.has(it));
  if (behind) return { ok: true, skipped: true, behind, index };
  const follows = readFollows(request);
  const isSkipped = follows !== null && !hasSucceeded(session, follows);
  const reply = applyRequest(database, request, index, isSkipped);
  cacheReply(database, session, { op: request.op, seq }, reply);
  return reply;
}

function applyRequest(
  database: KvDatabase,
  request: Request,
  index: Index,
  isSkipped = false,
): Reply | ErrorReply {
  const command = parseCommand(request, undefined, parsingVersion(database));
  // The reply may be cached in a session, where older releases store no `requiresVersion`.
  if ('ok' in command) return errorReply(command.code, command.message);
  if (!isWrite(command)) return notAWrite(command.op);
  if (isSkipped) return { ok: true, skipped: true, index };
  const result = executeWrite(database, command, idForEntry(database.clusterId, index));
  return isErrorReply(result) ? result : { ok: true, ...result, index };
}
