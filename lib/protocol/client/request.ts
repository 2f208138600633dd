import { RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import { isObject, unpackMap } from '../msgpack/decode.ts';
import { pack, packForAll } from '../msgpack/encode.ts';
import type { Raw } from '../msgpack/raw.ts';
import {
  isNothing,
  isWideUint,
  NAME_BYTES_MAX,
  readString,
  readUint,
  scanMap,
} from '../msgpack/scan.ts';
import { asBuffer, DEPTH_MAX_AROUND, valueEnd } from '../msgpack/walk.ts';
import { shown } from '../quote.ts';
import { readWritten, Written } from './fast-reply.ts';
import { operationOf } from './operations.ts';

/** What a client asks, decoded as far as every operation needs it (docs/protocol.md). */
export type Request = {
  readonly id: RequestId;
  readonly op: string;
  readonly timeoutMs: number;
  /** The history of the cluster that it is meant for, or null: any cluster will do. */
  readonly history: number | null;
  /** The session that a write belongs to, or that is kept or closed; reads ignore it. */
  readonly session: number | null;
  readonly seq: number | null;
  /** No write up to this one will be repeated: its replies may be forgotten. */
  readonly acked: number;
  /** The frame as the client sent it: what is put into the log. */
  readonly frame: Uint8Array;
  /** The other members of the map by name, undecoded. */
  readonly args: ReadonlyMap<string, Raw>;
};

/** Of more than 32 bits it stays as it came: there are several ways to write such a number. */
export type RequestId = number | Raw;

/** The members of a successful reply besides `id` and `ok`. A Raw member is embedded as it is. */
export type Reply = { readonly ok: true } & { readonly [member: string]: unknown };

export type Outcome = 'rejected' | 'unknown';

/** A reply that is not ok. `rejected` provably never took and never will take effect. */
export type Refusal = {
  readonly ok: false;
  readonly code: Code;
  readonly message: string;
  readonly outcome: Outcome;
  readonly leader?: LeaderAddress;
  /** With COMPACTED: the smallest `since` that can still be answered. */
  readonly oldest?: number;
  /** With BUSY: the setting whose limit is reached, if a pause alone will hardly help. */
  readonly limit?: string;
};

export type LeaderAddress = { readonly id: number; readonly client: string };

/** Every code a client can meet, and whether the request may have taken effect. */
export const CODES = {
  BAD_REQUEST: 'rejected',
  UNKNOWN_OP: 'rejected',
  TOO_LARGE: 'rejected',
  UNAUTHORIZED: 'rejected',
  NOT_LEADER: 'rejected',
  NO_LEADER: 'rejected',
  BUSY: 'rejected',
  TRANSFERRING: 'rejected',
  SHUTTING_DOWN: 'rejected',
  SESSION_EXPIRED: 'rejected',
  LEASE_EXPIRED: 'rejected',
  COMPACTED: 'rejected',
  CONFIG_IN_PROGRESS: 'rejected',
  NOT_A_MEMBER: 'rejected',
  NOT_READY: 'rejected',
  OTHER_HISTORY: 'rejected',
  INTERNAL_ERROR: 'rejected',
  TIMEOUT: 'unknown',
  LEADERSHIP_LOST: 'unknown',
} as const satisfies Record<string, Outcome>;

export type Code = keyof typeof CODES;

export function refuse(code: Code, message: string, leader?: LeaderAddress | null): Refusal {
  const refusal = { ok: false, code, message, outcome: CODES[code] } as const;
  return leader ? { ...refusal, leader } : refusal;
}

/** A frame that is no request. `id` is null if not even that could be read. */
export type RefusedRequest = { readonly id: RequestId | null; readonly refusal: Refusal };

/** What one request may weigh. Only checked where it enters: what is in a log was let in already. */
export type RequestLimits = {
  readonly valueBytes: number;
};

/** What a request may weigh besides one value of the largest size, so that its record has 4096. */
export const REQUEST_OVERHEAD_BYTES = 4096 - RECORD_HEADER_BYTES;
export const TIMEOUT_MS_DEFAULT = 5_000;
export const TIMEOUT_MS_MAX = 600_000;
/** The largest session ID, lease ID or `seq`. The database stores them in 48 bits. */
export const STORED_NUMBER_MAX = 2 ** 48 - 1;

/**
 * Reads a frame from a client, or from the log, where no `limits` are given: applying depends on no
 * setting. Total: any bytes give a request or a refusal. The request keeps views of `frame`.
 */
export function decodeRequest(frame: Uint8Array, limits?: RequestLimits): Request | RefusedRequest {
  const members = scanMap(frame);
  if (typeof members === 'string') {
    return { id: null, refusal: bad(`not a request: ${members}; send msgpack maps`) };
  }
  const id = requestId(members.get('id'));
  if (id === null) {
    return { id: null, refusal: bad('id must be an unsigned integer (msgpack uint)') };
  }
  const op = members.get('op');
  const name = op ? readString(op) : null;
  if (name === null) return { id, refusal: bad('op must be a string') };
  if (name.length > NAME_BYTES_MAX) {
    return { id, refusal: refuse('UNKNOWN_OP', `no operation is called ${shown(name)}`) };
  }
  const bytesMax = limits ? limits.valueBytes + REQUEST_OVERHEAD_BYTES : frame.length;
  if (frame.length > bytesMax) {
    const message = `a request of ${frame.length} bytes; at most ${bytesMax} are taken`;
    return { id, refusal: refuse('TOO_LARGE', message) };
  }
  const timeoutMs = isGiven(members, 'timeout') ? uint(members, 'timeout') : TIMEOUT_MS_DEFAULT;
  if (timeoutMs === null || timeoutMs < 1 || timeoutMs > TIMEOUT_MS_MAX) {
    return { id, refusal: bad(`timeout must be an integer from 1 to ${TIMEOUT_MS_MAX} ms`) };
  }
  // a state machine of a user may have an argument of that name
  const isBound = isGiven(members, 'history') && operationOf(name) !== undefined;
  const history = isBound ? uint(members, 'history') : null;
  if (isBound && !history) {
    return { id, refusal: bad('history must be an integer from 1, as status tells it') };
  }
  const isPlaced = isGiven(members, 'session') || isGiven(members, 'seq');
  const place = isPlaced ? placeInSession(members) : OUTSIDE;
  if (typeof place === 'string') return { id, refusal: bad(place) };
  for (const read of ['id', 'op', 'timeout']) members.delete(read);
  if (isBound) members.delete('history');
  return { id, op: name, timeoutMs, history, ...place, frame, args: members };
}

/** Returns only the ID of a request, or null if it has no valid one. */
export function readRequestId(frame: Uint8Array): RequestId | null {
  const members = scanMap(frame);
  return typeof members === 'string' ? null : requestId(members.get('id'));
}

type InSession = Pick<Request, 'session' | 'seq' | 'acked'>;

const OUTSIDE: InSession = { session: null, seq: null, acked: 0 };

function placeInSession(members: Map<string, Raw>): InSession | string {
  for (const member of ['session', 'seq']) {
    if (isGiven(members, member) && !uint(members, member)) {
      return `${member} must be an integer from 1 to 2^53-1`;
    }
  }
  const session = uint(members, 'session');
  const seq = uint(members, 'seq');
  if (session === null) return 'seq means nothing without session; leave it out';
  const acked = isGiven(members, 'acked') ? uint(members, 'acked') : 0;
  if (acked === null || acked >= (seq ?? 1)) return 'acked must be an integer below seq';
  for (const read of ['session', 'seq', 'acked']) members.delete(read);
  return { session, seq, acked };
}

function bad(message: string): Refusal {
  return refuse('BAD_REQUEST', message);
}

function requestId(raw: Raw | undefined): RequestId | null {
  if (!raw) return null;
  const id = readUint(raw);
  if (id !== null) return id <= 0xffff_ffff ? id : raw;
  return isWideUint(raw) ? raw : null;
}

/** False for an argument that is left out, or nil, which says the same. */
function isGiven(members: ReadonlyMap<string, Raw>, name: string): boolean {
  const raw = members.get(name);
  return raw !== undefined && !isNothing(raw);
}

function uint(members: ReadonlyMap<string, Raw>, name: string): number | null {
  const raw = members.get(name);
  return raw ? readUint(raw) : null;
}

/** The frame of a reply. Raw members, at any depth, are embedded as they are. */
export function encodeReply(id: RequestId | null, reply: Reply | Refusal): Buffer {
  return packForAll({ id, ...reply });
}

/** Where a write stands in its session, or the history that a request is meant for. */
export type Place = {
  readonly session?: number;
  readonly seq?: number;
  readonly acked?: number | undefined;
  readonly history?: number;
};

export const NOWHERE: Place = {};

/**
 * The frame of a request. Arguments that are undefined are left out.
 * @throws {RangeError} if an argument cannot be written (see `pack`).
 */
export function encodeRequest(
  id: number,
  op: string,
  args: Readonly<Record<string, unknown>>,
  timeoutMs?: number,
  place: Place = NOWHERE,
): Buffer {
  return pack({ id, op, timeout: timeoutMs, ...args, ...place });
}

export type DecodedReply = { readonly id: number | null; readonly reply: Reply | Refusal };

/** Reads a frame from a node, or says why it is no reply. There may be codes beside CODES. */
export function decodeReply(frame: Uint8Array): DecodedReply | string {
  const members = unpackMap(frame);
  if (typeof members === 'string') return members;
  const { id, ...reply } = members;
  if (id !== null && !Number.isSafeInteger(id)) return 'id is neither an integer nor null';
  const isReply = reply['ok'] === true || isRefusal(reply);
  return isReply ? { id: id as number | null, reply: reply as Reply | Refusal } : 'not a reply';
}

/** The same of all replies that a frame holds, one behind the other. Most are to plain puts. */
export function decodeReplies(frame: Buffer): readonly (DecodedReply | string)[] {
  const replies: (DecodedReply | string)[] = [];
  // an empty frame is no reply either, and is told as such
  for (let at = 0, end = 0; at < frame.length || replies.length === 0; at = end) {
    end = readWritten(frame, at, WRITTEN);
    if (end > 0 && Number.isSafeInteger(WRITTEN.id)) {
      const { id, rev, index } = WRITTEN;
      replies.push({ id, reply: { ok: true, rev, index } });
      continue;
    }
    end = valueEnd(frame, at, DEPTH_MAX_AROUND);
    if (end < 0) end = frame.length; // whoever decodes it says what is wrong
    replies.push(decodeReply(frame.subarray(at, end)));
  }
  return replies;
}

const WRITTEN = new Written();

/** Whether a reply that a node wrote is ok, or why not: its result is not read. */
export function peekReply(frame: Uint8Array): Reply | Refusal {
  const source = asBuffer(frame);
  // a short map that begins with `id`, and then `ok`
  const okAt = valueEnd(source, 1 + NAME_OF_TWO) + NAME_OF_TWO;
  if (source[okAt] === TRUE) return OK;
  const decoded = decodeReply(frame);
  return typeof decoded === 'string' ? OK : decoded.reply;
}

const NAME_OF_TWO = 3;
const TRUE = 0xc3;
const OK: Reply = { ok: true };

function isRefusal({ ok, code, message, outcome, leader }: Record<string, unknown>): boolean {
  if (ok !== false || typeof code !== 'string' || typeof message !== 'string') return false;
  if (outcome !== 'rejected' && outcome !== 'unknown') return false;
  if (leader === undefined) return true;
  return (
    isObject(leader) && Number.isSafeInteger(leader['id']) && typeof leader['client'] === 'string'
  );
}
