/** Sessions, which apply each write once by caching its reply (reply-cache.ts and session-replies.ts). */

import { FIRST_ID, ID_COUNT } from '../../protocol/client/entry-ids.ts';
import { type ErrorReply, type Reply, STORED_NUMBER_MAX } from '../../protocol/client/request.ts';
import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { scanMap } from '../../protocol/msgpack/scan.ts';
import { MESSAGE_DEPTH_MAX } from '../../protocol/msgpack/walk.ts';
import type { Index } from '../../raft/types.ts';
import type { Row, Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48, u48s } from '../engine/u48.ts';
import type { ExpiryIndex } from '../time/expiry-index.ts';
import { expiryTime } from '../time/ttl.ts';
import { DroppedReplies, type LargeReplies, ReplyCache, subtractLarge } from './reply-cache.ts';

/**
 * Returns the ID of the session or lease that the entry at `index` creates.
 *
 * IDs are never reused. A cluster that is re-created, restored or recovered reuses log indexes, but
 * its new cluster ID offsets them differently. A client that presents an old ID therefore gets an
 * expiry error instead of another client's session or lease.
 *
 * @param clusterId 0 if the cluster has none.
 */
export function idForEntry(clusterId: number, index: Index): number {
  return clusterId === 0 ? index : FIRST_ID + ((clusterId + index) % ID_COUNT);
}

/** A session that has been loaded into memory. */
export type KvSession = {
  readonly id: number;
  readonly ttlMs: number;
  /** The expiry time, in ms of log time. */
  expiresAt: number;
  /** The time of its row in `ExpiryIndex`, which is its expiry time as of the last check. */
  checkAt: number;
  readonly replies: ReplyCache;
  /** Whether it may differ from its stored row. */
  isDirty: boolean;
};

/**
 * Stores client sessions (Raft thesis §6.3). Each session is a row, keyed by its ID (`idForEntry`, or an offer):
 *
 *     offset  0  u48 ttl    6  u48 expiresAt    12  u48 checkAt    18  u48 floor
 *            24  u48 newest seq    30  the cached replies (`ReplyCache`)
 *
 * Sessions are cached in memory, so that a row is read and written once for many writes.
 */
export class SessionTable {
  readonly #table: Table;
  readonly #deadlines: ExpiryIndex;
  /** Recently used sessions. */
  readonly #cache = new Map<number, KvSession>();
  readonly #largeReplies: LargeReplies;
  readonly #dropped = new DroppedReplies();
  /** Set in a dry run. The cache of the base may be newer than the rows. */
  readonly #fork: { readonly base: SessionTable; readonly removed: Set<number> } | null;
  count: number;

  /** @param base For a dry run, the sessions that the table starts with. */
  constructor(table: Table, deadlines: ExpiryIndex, base?: SessionTable) {
    this.#table = table;
    this.#deadlines = deadlines;
    this.#fork = base ? { base, removed: new Set() } : null;
    this.#largeReplies = { bytes: base ? base.#largeReplies.bytes : 0 };
    this.count = base?.count ?? 0;
    if (!base) for (const _ of table.keys(null, null)) this.count += 1;
  }

  /** The size of the cached replies that counts against the quota. */
  get storedBytes(): number {
    return Math.max(0, this.#largeReplies.bytes - FREE_REPLY_BYTES);
  }

  /** Adds the stored sessions to `storedBytes`, and yields between steps. */
  *countReplies(): Iterable<undefined> {
    let bytes = 0;
    for (const key of [...this.#table.keys(null, null)]) {
      const row = this.#table.get(key) as Buffer;
      bytes += row.length;
      this.#largeReplies.bytes += this.#readRow(readU48BE(key, 0), row).replies.countLargeBytes();
      if (bytes < COUNT_STEP_BYTES) continue;
      bytes = 0;
      yield;
    }
  }

  open(id: number, ttlMs: number, expiresAt: number): void {
    const replies = new ReplyCache(0, 0, EMPTY, this.#largeReplies);
    this.#cache.set(id, { id, ttlMs, expiresAt, checkAt: expiresAt, replies, isDirty: true });
    this.#deadlines.add({ kind: 'session', id, at: expiresAt });
    this.count += 1;
  }

  /** Returns a session, or null. The caller may modify it, and `flush` persists the changes. */
  find(id: number): KvSession | null {
    let session = this.#cache.get(id);
    if (session === undefined) {
      // A larger ID would be truncated to the key of another session.
      if (id > STORED_NUMBER_MAX) return null;
      const row = this.#findRow(id);
      if (row === null) return null;
      session = this.#readRow(id, row);
      this.#cache.set(id, session);
    }
    session.isDirty = true;
    return session;
  }

  /** Returns the time at which a session expires, without loading the session. */
  findExpiry(id: number): number | undefined {
    const cached = this.#cache.get(id);
    if (cached) return cached.expiresAt;
    const row = this.#findRow(id);
    return row === null ? undefined : readU48BE(row, U48_BYTES);
  }

  /** Returns the current state of a session as a row, without loading the session. */
  #findRow(id: number): Buffer | null {
    const cached = this.#cache.get(id);
    if (cached) return encodeRow(cached);
    if (this.#fork === null) return this.#table.get(u48(id));
    return this.#fork.removed.has(id) ? null : this.#fork.base.#findRow(id);
  }

  #readRow(id: number, row: Buffer): KvSession {
    const at = (i: number): number => readU48BE(row, i * U48_BYTES);
    const replies = new ReplyCache(at(3), at(4), row.subarray(ITEMS_AT), this.#largeReplies);
    return { id, ttlMs: at(0), expiresAt: at(1), checkAt: at(2), replies, isDirty: false };
  }

  /** Keeps a reply in memory, because its session does not store it. */
  keepDropped({ id, replies }: KvSession, seq: number, reply: Uint8Array): void {
    if (this.#fork !== null) return;
    this.#dropped.removeThrough(id, replies.floor);
    this.#dropped.add(id, seq, reply);
  }

  findDropped(id: number, seq: number): Uint8Array | null {
    return this.#dropped.find(id, seq);
  }

  /** Moves the expiry check to the session's current expiry time. */
  reschedule(session: KvSession): void {
    this.#deadlines.remove({ kind: 'session', id: session.id, at: session.checkAt });
    session.checkAt = session.expiresAt;
    this.#deadlines.add({ kind: 'session', id: session.id, at: session.checkAt });
  }

  remove({ id, checkAt, replies }: KvSession): void {
    subtractLarge(this.#largeReplies, replies.countLargeBytes());
    this.#fork?.removed.add(id);
    this.#dropped.removeThrough(id, Number.POSITIVE_INFINITY);
    this.#deadlines.remove({ kind: 'session', id, at: checkAt });
    this.#cache.delete(id);
    this.#table.remove(u48(id));
    this.count -= 1;
  }

  clear(): void {
    this.flush();
    // Load one session at a time, because their cached replies may not fit in memory together.
    for (const key of [...this.#table.keys(null, null)]) {
      const row = this.#table.get(key);
      if (row) this.remove(this.#readRow(readU48BE(key, 0), row));
    }
  }

  /** Flushes if the cache holds too many sessions. */
  flushIfLarge(): void {
    if (this.#cache.size > MAX_CACHED_SESSIONS) this.flush();
  }

  /** Writes the dirty sessions, and empties the cache if it is too large. */
  flush(): undefined {
    for (const session of this.#cache.values()) {
      if (session.isDirty) this.#table.put(u48(session.id), encodeRow(session));
      session.isDirty = false;
      this.#dropped.removeThrough(session.id, session.replies.floor);
    }
    if (this.#cache.size > MAX_CACHED_SESSIONS) this.#cache.clear();
  }

  rows(): Iterable<Row> {
    return this.#table.rows(null, null);
  }
}

/**
 * Decodes a copy of a cached reply. The fields stay in their stored encoding, so a retry gets the same
 * bytes as the original reply.
 */
export function decodeCachedReply(encoded: Uint8Array): Reply | ErrorReply {
  const bytes = Buffer.from(encoded);
  // The reply to a txn nests values more deeply than a request may.
  const [reply, rawFields] = [unpackMap(bytes), scanMap(bytes, MESSAGE_DEPTH_MAX)];
  if (typeof reply === 'string' || typeof rawFields === 'string') {
    const reason = typeof reply === 'string' ? reply : rawFields;
    throw new TypeError(`cannot decode a cached reply: ${reason}`);
  }
  if (reply['ok'] !== true) return reply as ErrorReply;
  return { ...Object.fromEntries(rawFields), ok: true };
}

/** Returns whether the cached reply for `seq` shows that the write was neither rejected nor skipped. */
export function hasSucceeded({ replies }: KvSession, seq: number): boolean {
  const found = replies.find(seq);
  const fields = found && scanMap(found, MESSAGE_DEPTH_MAX);
  if (fields === null || typeof fields === 'string') return false;
  return !fields.has('outcome') && !fields.has('skipped');
}

const EMPTY = Buffer.alloc(0);
/** The maximum number of sessions that stay cached between transactions. */
const MAX_CACHED_SESSIONS = 64;
/**
 * The large replies of all sessions count as stored data only beyond this size, so that a `txn` or
 * a `cas` can still return values at the quota.
 */
const FREE_REPLY_BYTES = 1 << 20;
const COUNT_STEP_BYTES = 1 << 20;
const ITEMS_AT = 5 * U48_BYTES;

function encodeRow({ ttlMs, expiresAt, checkAt, replies }: KvSession): Buffer {
  const { items } = replies;
  const row = u48s([ttlMs, expiresAt, checkAt, replies.floor, replies.newest], items.length);
  row.set(items, ITEMS_AT);
  return row;
}

/** Restarts the TTL of a session. */
export function renewSession(session: KvSession, now: number): void {
  session.expiresAt = expiryTime(now, session.ttlMs);
}
