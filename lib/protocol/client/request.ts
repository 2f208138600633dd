import { RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import type { Inlined } from '../../util/inlined.ts';
import { decodeIdAndRest, isObject, unpackMap } from '../msgpack/decode.ts';
import { packReply, packRequest } from '../msgpack/encode.ts';
import type { Raw } from '../msgpack/raw.ts';
import {
  type Field,
  findField,
  NAME_BYTES_MAX,
  readUintField,
  scanFields,
} from '../msgpack/scan.ts';
import { Span } from '../msgpack/span.ts';
import { asBuffer, MESSAGE_DEPTH_MAX, valueEnd } from '../msgpack/walk.ts';
import { quote } from '../quote.ts';
import { FastPutReply, readFastPutReply } from './fast-reply.ts';
import { findOperation } from './operations.ts';
import { RequestArguments } from './request-arguments.ts';

/** A client request, with the fields that all operations share decoded (docs/protocol.md). */
export type Request = {
  readonly id: RequestId;
  readonly op: string;
  readonly timeoutMs: number;
  /** The ID of the cluster that the request is for, or null if any cluster may handle it. */
  readonly history: number | null;
  /** The session that a write belongs to, or the one to renew or close. Reads ignore it. */
  readonly session: number | null;
  /** The sequence number of a write in its session, which is used to detect retries. */
  readonly seq: number | null;
  /**
   * The highest `seq` that the client will no longer retry. The session can drop its cached replies
   * up to this number.
   */
  readonly acked: number;
  /** The request as the client sent it. For a write, these bytes become the log entry's payload. */
  readonly frame: Uint8Array;
  /** The remaining fields by name, still encoded. */
  readonly args: ReadonlyMap<string, Raw>;
};

/** An ID above 32 bits stays encoded, so that the reply echoes it in the client's own format. */
export type RequestId = Inlined<number | Raw>;

/** A successful reply without its `id`. A Raw field is embedded unchanged. */
export type Reply = { readonly ok: true } & { readonly [field: string]: unknown };

export type RequestOutcome = Inlined<'rejected' | 'unknown'>;

/** An error reply. The outcome `rejected` guarantees that the request never takes effect. */
export type ErrorReply = Inlined<{
  readonly ok: false;
  readonly code: ErrorCode;
  readonly message: string;
  readonly outcome: RequestOutcome;
  readonly leader?: LeaderAddress;
  /** For COMPACTED: the smallest `since` that is still available. */
  readonly oldest?: number;
  /** For COMPACTED: the jumps of the revision that restores have caused after `since`, if any. */
  readonly gaps?: readonly (readonly [from: number, to: number])[];
  /** For BUSY: the setting whose limit was reached, if backing off is unlikely to help. */
  readonly limit?: string;
  /** For JOB_LOST: the acknowledged jobs that had been removed. */
  readonly removed?: readonly number[];
  /** The cluster version that the request needs, if the node has not seen it enabled. */
  readonly requiresVersion?: number;
}>;

export type LeaderAddress = Inlined<{ readonly id: number; readonly client: string }>;

/** The outcome of each error code. Its comment gives docs/api/errors.md a cause, then a remedy. */
export const ERROR_CODES = {
  /** The frame is not a request, or an argument is missing, unknown or invalid. Correct it. */
  BAD_REQUEST: 'rejected',
  /** The cluster has no such operation. Correct the name, or upgrade the cluster. */
  UNKNOWN_OP: 'rejected',
  /** A request exceeds a limit. Split it, or for a value raise `client.valueBytes` everywhere. */
  TOO_LARGE: 'rejected',
  /** The client's role is too low, or its key was revoked. Use another key, or change the role. */
  UNAUTHORIZED: 'rejected',
  /** Leadership has moved to the node in `leader`. Retry on that node. */
  NOT_LEADER: 'rejected',
  /** An election is in progress, or there is no quorum. Retry soon, preferably on another node. */
  NO_LEADER: 'rejected',
  /**
   * The node has too many requests or unread replies, or is reclaiming space. Read your replies,
   * and back off. If the reply names a setting in `limit`, raise that instead.
   */
  BUSY: 'rejected',
  /** A leadership transfer is in progress. Retry soon. */
  TRANSFERRING: 'rejected',
  /** The node is shutting down. Retry on another node. */
  SHUTTING_DOWN: 'rejected',
  /**
   * The session does not exist, but an earlier attempt may have taken effect. Open a new session,
   * and use it only for writes that were never sent.
   */
  SESSION_EXPIRED: 'rejected',
  /** The lease does not exist. Grant a new one. */
  LEASE_EXPIRED: 'rejected',
  /**
   * The changes after `since` are not retained, or a restore has skipped that revision. Read the
   * keys with `range`, and continue from its `at`.
   */
  COMPACTED: 'rejected',
  /** Another membership change is in progress. Retry when it has finished. */
  CONFIG_IN_PROGRESS: 'rejected',
  /** The node that the request names is not a member, or not a voter. Check `members`. */
  NOT_A_MEMBER: 'rejected',
  /**
   * The node is starting, is installing a snapshot or cannot use the client's key file, or a
   * membership change needs a node that is unreachable or behind. Retry soon, or on another node.
   */
  NOT_READY: 'rejected',
  /** The request has the ID of another cluster. Check the endpoints, and read the state again. */
  OTHER_HISTORY: 'rejected',
  /** The node threw an exception, and logged it as `request.failed`. Report the bug. */
  INTERNAL_ERROR: 'rejected',
  /** The quota or a disk is full. Delete keys or jobs, raise the quota, or free up disk space. */
  NO_SPACE: 'rejected',
  /** The queue has reached `maxBytes`. Wait for its workers, remove dead letters, or raise it. */
  QUEUE_FULL: 'rejected',
  /** A `txn` acknowledges a job that its claim has lost. Discard the result of the job. */
  JOB_LOST: 'rejected',
  /** The awaited job is a dead letter. Retry the job, or handle the reason in the message. */
  JOB_FAILED: 'rejected',
  /** The awaited job or its result is not stored. Set or raise the queue's `keepCompleted`. */
  NO_RESULT: 'rejected',
  /**
   * The request did not complete in time, or its reply was discarded. Retry a read, or a write in a
   * session. Check whether any other write took effect.
   */
  TIMEOUT: 'unknown',
  /** The leader stepped down or became unreachable during the request. Act as for `TIMEOUT`. */
  LEADERSHIP_LOST: 'unknown',
  /**
   * A custom state machine applied the write, but threw an exception or returned a reply that
   * cannot be sent. Correct the state machine, and do not retry.
   */
  FAILED: 'unknown',
} as const satisfies Record<string, RequestOutcome>;

export type ErrorCode = keyof typeof ERROR_CODES;

/** Creates an error reply, with the outcome that belongs to `code`. */
export function errorReply(
  code: ErrorCode,
  message: string,
  leader?: LeaderAddress | null,
): ErrorReply {
  const reply = { ok: false, code, message, outcome: ERROR_CODES[code] } as const;
  return leader ? { ...reply, leader } : reply;
}

/**
 * A frame that is not a valid request, with the reply to send. `id` is null if it is unreadable.
 */
export type InvalidRequest = Inlined<{
  readonly id: RequestId | null;
  readonly refusal: ErrorReply;
}>;

export function isInvalid(decoded: Request | InvalidRequest): decoded is InvalidRequest {
  return 'refusal' in decoded;
}

/** Size limits for requests. They apply on arrival only, never to entries that are in the log. */
export type RequestLimits = Inlined<{
  readonly valueBytes: number;
}>;

/**
 * The bytes by which a request may exceed the value limit. Together with the header of its log
 * record, the overhead is 4 KiB.
 */
export const REQUEST_OVERHEAD_BYTES = 4096 - RECORD_HEADER_BYTES;
export const TOO_LARGE_ADVICE = 'send less, or raise client.valueBytes on every node';
export const TIMEOUT_MS_DEFAULT = 5_000;
export const TIMEOUT_MS_MAX = 600_000;
/**
 * The number of a session's writes whose replies a node keeps. A client must not send a write that
 * is further than this ahead of its oldest unanswered one.
 */
export const SESSION_WINDOW = 1024;
/** The largest session ID, lease ID or `seq`. The database stores them in 48 bits. */
export const STORED_NUMBER_MAX = 2 ** 48 - 1;

/**
 * Decodes a request from a client or from the log. It never throws, and the result holds views of
 * `frame`. Omit `limits` for log entries, because applying an entry must not depend on a node's
 * settings.
 *
 * @param isBuiltIn Whether the request is for the key-value database (see `findOperation`).
 */
export function decodeRequest(
  frame: Uint8Array,
  limits?: RequestLimits,
  isBuiltIn = false,
): Request | InvalidRequest {
  const request = decodeInPlace(frame, limits, isBuiltIn);
  return isBuiltIn || isInvalid(request)
    ? request
    : { ...request, args: (request.args as RequestArguments).toMap() };
}

/** Like `decodeRequest`, but `args` is never a real `Map`, so only the database may use the result. */
export function decodeInPlace(
  frame: Uint8Array,
  limits?: RequestLimits,
  isBuiltIn = false,
): Request | InvalidRequest {
  const fields = scanFields(Span.of(frame));
  if (typeof fields === 'string')
    return refuse(null, `not a request: ${fields}; send msgpack maps`);
  const id = parseRequestId(fields);
  if (id === null) return refuse(null, 'id must be an unsigned integer (msgpack uint)');
  const name = findField(fields, 'op')?.readName() ?? null;
  if (name === null) return refuse(id, 'op must be a string');
  if (name.length > NAME_BYTES_MAX)
    return refuse(id, `unknown operation ${quote(name)}`, 'UNKNOWN_OP');
  const bytesMax = limits ? limits.valueBytes + REQUEST_OVERHEAD_BYTES : frame.length;
  if (frame.length > bytesMax) {
    const message = `the request has ${frame.length} bytes, but the limit is ${bytesMax}; ${TOO_LARGE_ADVICE}`;
    return refuse(id, message, 'TOO_LARGE');
  }
  const timeoutMs = isPresent(fields, 'timeout')
    ? readUintField(fields, 'timeout')
    : TIMEOUT_MS_DEFAULT;
  if (timeoutMs === null || timeoutMs < 1 || timeoutMs > TIMEOUT_MS_MAX)
    return refuse(id, `timeout must be an integer from 1 to ${TIMEOUT_MS_MAX} ms`);
  // A custom state machine may have its own argument named `history`.
  const hasClusterId = isPresent(fields, 'history') && findOperation(name, isBuiltIn) !== undefined;
  const history = hasClusterId ? readUintField(fields, 'history') : null;
  if (hasClusterId && !history)
    return refuse(id, 'history must be an integer from 1: the cluster ID that status reports');
  const hasSession = isPresent(fields, 'session') || isPresent(fields, 'seq');
  const sessionFields = hasSession ? parseSessionFields(fields) : NO_SESSION;
  if (typeof sessionFields === 'string') return refuse(id, sessionFields);
  const { session, seq, acked } = sessionFields;
  const args = collectArguments(fields, hasClusterId, hasSession);
  return { id, op: name, timeoutMs, history, session, seq, acked, frame, args };
}

/** Returns the fields that `decodeRequest` has not consumed. */
function collectArguments(
  fields: readonly Field[],
  hasClusterId: boolean,
  hasSession: boolean,
): Request['args'] {
  const args: Field[] = [];
  for (const field of fields) {
    const { name } = field;
    if (name === 'id' || name === 'op' || name === 'timeout') continue;
    if (hasClusterId && name === 'history') continue;
    if (hasSession && (name === 'session' || name === 'seq' || name === 'acked')) continue;
    args.push(field);
  }
  return new RequestArguments(args);
}

/** Returns only the ID of a request, or null if it has no valid one. */
export function readRequestId(frame: Uint8Array): RequestId | null {
  const fields = scanFields(Span.of(frame));
  return typeof fields === 'string' ? null : parseRequestId(fields);
}

type SessionFields = Pick<Request, 'session' | 'seq' | 'acked'>;

const NO_SESSION: SessionFields = { session: null, seq: null, acked: 0 };

function parseSessionFields(fields: readonly Field[]): SessionFields | string {
  for (const field of ['session', 'seq']) {
    if (isPresent(fields, field) && !readUintField(fields, field)) {
      return `${field} must be an integer from 1 to 2^53-1`;
    }
  }
  const session = readUintField(fields, 'session');
  const seq = readUintField(fields, 'seq');
  if (session === null) return 'seq requires session; add session or omit seq';
  const acked = isPresent(fields, 'acked') ? readUintField(fields, 'acked') : 0;
  if (acked === null || acked >= (seq ?? 1)) return 'acked must be an integer below seq';
  return { session, seq, acked };
}

function refuse(
  id: RequestId | null,
  message: string,
  code: ErrorCode = 'BAD_REQUEST',
): InvalidRequest {
  return { id, refusal: errorReply(code, message) };
}

function parseRequestId(fields: readonly Field[]): RequestId | null {
  const span = findField(fields, 'id');
  if (!span) return null;
  const id = span.readUint();
  if (id !== null) return id <= 0xffff_ffff ? id : span.toRaw();
  // An integer of 2^53 or more is a valid ID too, although a number cannot hold it.
  const wideId = span.readNumber();
  return typeof wideId === 'bigint' && wideId > 0n ? span.toRaw() : null;
}

/** Returns false for a field that is omitted or nil. */
function isPresent(fields: readonly Field[], name: string): boolean {
  return findField(fields, name)?.isNil === false;
}

/** Encodes a reply. Raw values are embedded unchanged at any depth. */
export function encodeReply(id: RequestId | null, reply: Reply | ErrorReply): Buffer {
  return packReply({ id, ...reply });
}

/** The optional request fields that select a session and a cluster. `history` is the cluster ID. */
export type RequestRouting = {
  readonly session?: number;
  readonly seq?: number;
  readonly acked?: number | undefined;
  readonly follows?: number;
  readonly behind?:
    | number
    | readonly number[]
    | readonly [first: number, bits: Uint8Array]
    | undefined;
  readonly history?: number;
};

export const NO_ROUTING: RequestRouting = {};

/**
 * Encodes a request, omitting arguments that are undefined.
 * @throws {RangeError} if an argument cannot be encoded (see `packExact`).
 */
export function encodeRequest(
  id: number,
  op: string,
  args: Readonly<Record<string, unknown>>,
  timeoutMs?: number,
  routing: RequestRouting = NO_ROUTING,
): Buffer {
  return packRequest({ id, op, timeout: timeoutMs, ...args, ...routing });
}

export type DecodedReply = { readonly id: number | null; readonly reply: Reply | ErrorReply };

/** Decodes a reply, or returns an error message. It accepts codes that are not in ERROR_CODES. */
export function decodeReply(frame: Uint8Array): DecodedReply | string {
  const fields = unpackMap(frame);
  if (typeof fields === 'string') return fields;
  const { id, ...reply } = fields;
  return checkReply(id, reply);
}

function checkReply(id: unknown, reply: Record<string, unknown>): DecodedReply | string {
  if (id !== null && !Number.isSafeInteger(id)) return 'id is neither an integer nor null';
  const isReply = reply['ok'] === true || isErrorReply(reply);
  return isReply ? { id: id as number | null, reply: reply as Reply | ErrorReply } : 'not a reply';
}

/** Decodes all replies in a frame, with a fast path for put replies, which are the most common. */
export function decodeReplies(frame: Buffer): readonly (DecodedReply | string)[] {
  const replies: (DecodedReply | string)[] = [];
  // The loop runs at least once, so an empty frame is reported as an error.
  for (let at = 0, end = 0; at < frame.length || replies.length === 0; at = end) {
    end = readFastPutReply(frame, at, SCRATCH_PUT_REPLY);
    if (end > 0 && Number.isSafeInteger(SCRATCH_PUT_REPLY.id)) {
      const { id, rev, index } = SCRATCH_PUT_REPLY;
      replies.push({ id, reply: { ok: true, rev, index } });
      continue;
    }
    end = valueEnd(frame, at, MESSAGE_DEPTH_MAX);
    const small = end < 0 ? null : decodeIdAndRest(frame, at, end);
    if (end < 0) end = frame.length; // `decodeReply` reports the error.
    if (small && isObject(small.rest)) replies.push(checkReply(small.id, small.rest));
    else replies.push(decodeReply(frame.subarray(at, end)));
  }
  return replies;
}

const SCRATCH_PUT_REPLY = new FastPutReply();

/**
 * Returns the error in a reply that a node encoded, or `{ ok: true }` without decoding the result.
 */
export function peekReply(frame: Uint8Array): Reply | ErrorReply {
  const source = asBuffer(frame);
  // A node's reply is a short map whose first two fields are `id` and `ok`.
  const okAt = valueEnd(source, 1 + SHORT_NAME_BYTES) + SHORT_NAME_BYTES;
  if (source[okAt] === TRUE_TAG) return OK_REPLY;
  const decoded = decodeReply(frame);
  return typeof decoded === 'string' ? OK_REPLY : decoded.reply;
}

/** The encoded size of the field names `id` and `ok`. */
const SHORT_NAME_BYTES = 3;
const TRUE_TAG = 0xc3;
const OK_REPLY: Reply = { ok: true };

function isErrorReply({ ok, code, message, outcome, leader }: Record<string, unknown>): boolean {
  if (ok !== false || typeof code !== 'string' || typeof message !== 'string') return false;
  if (outcome !== 'rejected' && outcome !== 'unknown') return false;
  if (leader === undefined) return true;
  return (
    isObject(leader) && Number.isSafeInteger(leader['id']) && typeof leader['client'] === 'string'
  );
}
