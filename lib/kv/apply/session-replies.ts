/**
 * Decides what a session stores of each reply, and rebuilds the rest when a client repeats a request.
 *
 * A session must remember every write in its window, but has little space. From cluster version 10, a large
 * reply therefore never displaces a small one:
 *
 *     a `get.logged` with a large value ──► stored without the value
 *     any other large reply ──────────────► stored whole, until newer large ones need the space
 *
 * The node keeps the whole reply in memory in both cases (`DroppedReplies`).
 */
import { parseOperation } from '../../protocol/client/command.ts';
import type { Key } from '../../protocol/client/operations.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import { isReplyEvicted, LOGGED_GET, REPLY_EVICTED } from '../../protocol/client/sessions.ts';
import { packReply } from '../../protocol/msgpack/encode.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { KvDatabase } from '../database/database.ts';
import type { KvState } from '../keys/state.ts';
import { LARGE_REPLY_BYTES } from '../sessions/reply-cache.ts';
import { decodeCachedReply, type KvSession } from '../sessions/sessions.ts';
import { keepsSmallReplies } from '../stored-entries/applied-version.ts';

type AnyReply = Reply | ErrorReply;

/** Stores the reply to the request `seq`, whose operation is `op`. */
export function cacheReply(
  database: KvDatabase,
  session: KvSession,
  { op, seq }: { readonly op: string; readonly seq: number },
  reply: AnyReply,
): void {
  const { replies } = session;
  const encoded = packReply(reply);
  if (encoded.length <= LARGE_REPLY_BYTES || !keepsSmallReplies(database)) {
    replies.add(seq, encoded);
    evictOldest(database, session);
  } else if (op === LOGGED_GET && reply.ok) {
    replies.add(seq, packReply({ ...reply, value: undefined }));
    database.sessions.keepDropped(session, seq, encoded);
  } else {
    replies.add(seq, encoded);
    replies.dropLarge((...dropped) => database.sessions.keepDropped(session, ...dropped));
  }
}

/** Evicts the oldest replies of a full session, whatever their size. It does nothing from cluster version 10. */
export function evictOldest(database: KvDatabase, { replies }: KvSession): void {
  if (replies.isOverLimit && !keepsSmallReplies(database)) replies.evictOldest();
}

/** Returns the reply that the session stores for a repeated write, or null if the write is new. */
export function findCachedReply({ id, replies }: KvSession, seq: number): AnyReply | null {
  if (seq <= replies.floor) return replyEvictedError(id, seq);
  const found = replies.find(seq);
  if (found === null) return null;
  return found.length === 0 ? replyEvictedError(id, seq) : decodeCachedReply(found);
}

/**
 * Returns the whole reply to a repeated request, of which the session has stored only `reply`. The result
 * differs between nodes, so this runs when the reply is sent, and not when the entry is applied.
 */
export function completeReply(
  { sessions, state }: KvDatabase,
  request: Request,
  reply: AnyReply,
): AnyReply {
  const { op, session, seq } = request;
  if (session === null || seq === null) return reply;
  const lacksValue = op === LOGGED_GET && reply.ok && 'created' in reply && !('value' in reply);
  if (reply.ok ? !lacksValue : !isReplyEvicted(reply)) return reply;
  const dropped = sessions.findDropped(session, seq);
  if (dropped !== null) return decodeCachedReply(dropped);
  if (!reply.ok) return reply;
  const command = parseOperation<typeof LOGGED_GET>(request);
  const value = 'ok' in command ? null : findValue(state, command.key, reply['rev'] as Raw);
  return value === null ? valueGoneError(session, seq) : { ...reply, value };
}

/** Returns the value that a key got at a revision, if the key or the change history still has it. */
function findValue(state: KvState, key: Key, encodedRev: Raw): Raw | null {
  const rev = readUint(encodedRev) ?? 0;
  const current = state.get(key);
  if (current?.rev === rev) return current.value;
  if (rev < state.changeLog.oldest(state.rev)) return null;
  const scan = { next: rev, prefix: key.bytes, filter: null, isSameEntry: false };
  const [change] = state.changeLog.continueScan(scan, 0);
  const isFound = change?.rev === rev && change.key.length === key.bytes.length;
  return isFound && change.value !== null ? new Raw(Buffer.from(change.value)) : null;
}

/** The reply to a write whose cached reply was evicted. The outcome of the original is unknown. */
function replyEvictedError(session: number, seq: number): ErrorReply {
  const message =
    `the reply to seq ${seq} of session ${session} ${REPLY_EVICTED}, so the write was ` +
    'not repeated; an earlier attempt may have taken effect';
  return errorReply('TIMEOUT', message);
}

function valueGoneError(session: number, seq: number): ErrorReply {
  const message =
    `the value that seq ${seq} of session ${session} has read ${REPLY_EVICTED}, and the key ` +
    'has changed since; it is safe to read the key again with a new seq';
  return errorReply('TIMEOUT', message);
}
