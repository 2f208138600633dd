/** Applies log entries. This folder also has what each of them does besides its operation: expiry and deduplication. */

import { readBehind } from '../../protocol/client/behind.ts';
import { isWrite, parseCommand } from '../../protocol/client/command.ts';
import { FastRequest, readFastPut } from '../../protocol/client/fast-request.ts';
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
import { type Entry, payloadOf, RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import { decodeClock, decodeWallClock } from '../../raft/log-clock.ts';
import { decodeConfiguration } from '../../raft/membership/codec.ts';
import { decodeNoop } from '../../raft/restore.ts';
import type { Index } from '../../raft/types.ts';
import type { Applied, ApplyBudget, Change } from '../../storage/state-machine.ts';
import { type KvDatabase, readLogTime } from '../database/database.ts';
import { ByteSlice, hashKey } from '../engine/byte-slice.ts';
import { isErrorReply } from '../operations/reads.ts';
import { executeWrite } from '../operations/writes.ts';
import { hasSucceeded, idForEntry, renewSession } from '../sessions/sessions.ts';
import {
  applyClusterVersion,
  checksKeyOrder,
  parsingVersion,
} from '../stored-entries/applied-version.ts';
import { onConfiguration } from '../stored-entries/queue-rules.ts';
import { notAWrite, rewordForClient, sessionExpired } from '../stored-errors.ts';
import { advanceLogTime } from './expiry.ts';
import { cacheReply, evictOldest, findCachedReply } from './session-replies.ts';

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
  database.queues.groups.startEntry();
  database.queues.gates.startEntry();
  if (entry.kind === 'command') {
    const request = decodeInPlace(payloadOf(entry));
    reply = isInvalid(request) ? request.refusal : applyDecoded(database, request, entry.index);
  } else if (entry.kind === 'clock') applyClock(database, payloadOf(entry), entry.index);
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

function applyClock(database: KvDatabase, payload: Uint8Array, index: Index): void {
  const range = decodeWallClock(payload);
  if (range) database.wallClockIndex = index;
  advanceLogTime(database, decodeClock(payload), range);
}

function applyConfiguration(database: KvDatabase, entry: Entry): void {
  const configuration = decodeConfiguration(payloadOf(entry));
  if (typeof configuration === 'string') return;
  const { history: clusterId = database.clusterId } = configuration;
  const isReplaced = database.clusterId !== 0 && database.clusterId !== clusterId;
  // The cached replies of the sessions describe a different log. Leases and their keys are kept.
  if (isReplaced) database.sessions.clear();
  if (clusterId !== database.clusterId) database.digests.reset();
  database.clusterId = clusterId;
  applyClusterVersion(database, configuration);
  onConfiguration(database.queues, database.appliedVersion, isReplaced);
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
 * Applies the request of the entry at `index`, either to the database or to a fork of it.
 *
 * A write that belongs to a session is applied exactly once, however often it appears in the log. A
 * duplicate gets the cached reply (Raft thesis §6.3). Replies are cached per seq, so the writes of
 * a session may arrive in any order, unless they name others in `behind` or `follows`.
 */
export function applyDecoded(
  database: KvDatabase,
  request: Request,
  index: Index,
  checksOrder = checksKeyOrder(database),
): Reply | ErrorReply {
  const { session: id, seq } = request;
  if (id === null || seq === null) return applyRequest(database, request, index);
  const session = database.sessions.find(id);
  if (!session) return sessionExpired(id);
  renewSession(session, readLogTime(database));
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

const SCRATCH_PUT = new FastRequest();
const SCRATCH_KEY = new ByteSlice();
const SCRATCH_VALUE = new ByteSlice();

/** The number of entries that are parsed before the first of them is applied. */
const READ_AHEAD_ENTRIES = 128;
/** The results of `readAhead`. A `keyEnd` of 0 marks an entry that is not a fast-path put. */
const PARSED_PUTS = Array.from({ length: READ_AHEAD_ENTRIES }, () => new FastRequest());
const KEY_HASHES = new Int32Array(READ_AHEAD_ENTRIES);

/**
 * Parses the fast-path puts among the entries starting at `first`, and prefetches their rows. The
 * rows are scattered in memory, so fetching them together hides most of the cache misses.
 */
function readAhead({ state }: KvDatabase, entries: readonly Entry[], first: number): void {
  let count = 0;
  for (let i = first; i < entries.length && i < first + READ_AHEAD_ENTRIES; i += 1) {
    const { kind, run, start, end } = entries[i] as Entry;
    const put = PARSED_PUTS[i - first] as FastRequest;
    const isFastPut = kind === 'command' && readFastPut(run, start + RECORD_HEADER_BYTES, end, put);
    if (!isFastPut) put.keyEnd = 0;
    else KEY_HASHES[count++] = hashKey(run, put.keyStart, put.keyEnd);
  }
  // The cache misses of a single row have nothing to overlap with.
  if (count > 1) state.values.prefetch(KEY_HASHES.subarray(0, count));
}

/**
 * Applies a fast-path put without decoding the request into objects. Most entries take this path.
 * The effect is the same as that of `applyEntry`.
 * @param slot The position of the entry among those that `readAhead` parsed.
 * @returns false, with no effect, if the entry is not a fast-path put, its session does not exist,
 * or it may be a duplicate or out of order.
 */
function applyFastPut(database: KvDatabase, { run, index }: Entry, slot: number): boolean {
  const { state, sessions } = database;
  const put = PARSED_PUTS[slot] as FastRequest;
  if (put.keyEnd === 0) return false;
  const session = put.session === 0 ? null : sessions.find(put.session);
  if (put.session !== 0 && (session === null || put.seq <= session.replies.newest)) return false;
  if (put.behind !== 0) {
    const isInOrder = put.behind > put.acked && session?.replies.has(put.behind);
    if (!isInOrder || !checksKeyOrder(database)) return false;
  }
  SCRATCH_KEY.set(run, put.keyStart, put.keyEnd);
  SCRATCH_VALUE.set(run, put.valueStart, put.valueEnd);
  const rev = state.putSlice(SCRATCH_KEY, SCRATCH_VALUE);
  if (session) {
    renewSession(session, readLogTime(database));
    session.replies.evictThrough(put.acked);
    session.replies.addPutReply(put.seq, rev, index);
    evictOldest(database, session);
  }
  return true;
}

/**
 * The result of consecutive fast-path puts. Replies and changes are built on demand, because most
 * nodes never read them.
 */
class AppliedPuts implements Applied {
  readonly index: Index;
  readonly count: number;
  readonly #rev: number;
  readonly #entries: readonly Entry[];
  readonly #first: number;

  /** @param rev The revision of the first put, `entries[first]`. */
  constructor(entries: readonly Entry[], first: number, count: number, rev: number) {
    this.index = (entries[first] as Entry).index;
    this.count = count;
    this.#rev = rev;
    this.#entries = entries;
    this.#first = first;
  }

  get reply(): Reply {
    return { ok: true, rev: this.#rev, index: this.index };
  }

  get changes(): readonly Change[] {
    const entries = this.#entries.slice(this.#first, this.#first + this.count);
    return entries.map(({ run, start, end }, i) => {
      readFastPut(run, start + RECORD_HEADER_BYTES, end, SCRATCH_PUT);
      const key = run.toString('utf8', SCRATCH_PUT.keyStart, SCRATCH_PUT.keyEnd);
      return {
        rev: this.#rev + i,
        key,
        value: run.subarray(SCRATCH_PUT.valueStart, SCRATCH_PUT.valueEnd),
      };
    });
  }
}
