import { type ErrorReply, type Reply, STORED_NUMBER_MAX } from '../../protocol/client/request.ts';
import { unpackMap } from '../../protocol/msgpack/decode.ts';
import { packPortable } from '../../protocol/msgpack/encode.ts';
import { scanMap } from '../../protocol/msgpack/scan.ts';
import { MESSAGE_DEPTH_MAX } from '../../protocol/msgpack/walk.ts';
import type { Row, Table } from '../engine/store.ts';
import { readU48, U48_BYTES, u48, u48s } from '../engine/u48.ts';
import type { Deadlines } from './expiry-index.ts';
import { ReplyWindow } from './reply-cache.ts';

/** A session that was read. */
export type Session = {
  readonly id: number;
  readonly ttlMs: number;
  /** When it ends, in ms of log time. */
  endsAt: number;
  /** Where its row in `Deadlines` is: at the end it had when it was looked at last. */
  lookAt: number;
  readonly replies: ReplyWindow;
  /** Whether it may differ from its row. */
  isTouched: boolean;
};

/**
 * The sessions of clients (Raft thesis §6.3), one row each. The key is the session's id (`numberAt`); the
 * value
 *
 *     offset  0  u48 ttl    6  u48 ends at    12  u48 looked at at    18  u48 floor
 *            24  u48 newest seq                                       30  the replies (`ReplyWindow`)
 *
 * The row of a session is read and written once for many of its writes.
 */
export class Sessions {
  readonly #table: Table;
  readonly #deadlines: Deadlines;
  /** Those that were used last. */
  readonly #known = new Map<number, Session>();
  #count = 0;

  constructor(table: Table, deadlines: Deadlines) {
    this.#table = table;
    this.#deadlines = deadlines;
    for (const _ of table.keys(null, null)) this.#count += 1;
  }

  get count(): number {
    return this.#count;
  }

  open(id: number, ttlMs: number, endsAt: number): void {
    const replies = new ReplyWindow(0, 0, NOTHING);
    this.#known.set(id, { id, ttlMs, endsAt, lookAt: endsAt, replies, isTouched: true });
    this.#deadlines.add({ kind: 'session', id, at: endsAt });
    this.#count += 1;
  }

  /** What is changed in it is kept by `flush`, in the same transaction. */
  find(id: number): Session | null {
    let session = this.#known.get(id);
    if (session === undefined) {
      // A larger ID would be truncated to the key of another session.
      if (id > STORED_NUMBER_MAX) return null;
      const row = this.#table.get(u48(id));
      if (row === null) return null;
      session = readRow(id, row);
      this.#known.set(id, session);
    }
    session.isTouched = true;
    return session;
  }

  /** Puts off looking at it until the end that it has by now. */
  putOff(session: Session): void {
    this.#deadlines.remove({ kind: 'session', id: session.id, at: session.lookAt });
    session.lookAt = session.endsAt;
    this.#deadlines.add({ kind: 'session', id: session.id, at: session.lookAt });
  }

  remove({ id, lookAt }: Session): void {
    this.#deadlines.remove({ kind: 'session', id, at: lookAt });
    this.#known.delete(id);
    this.#table.remove(u48(id));
    this.#count -= 1;
  }

  /** Ends them all. */
  clear(): void {
    this.flush();
    // one after the other: together their replies may take more memory than there is
    for (const key of [...this.#table.keys(null, null)]) {
      const row = this.#table.get(key);
      if (row) this.remove(readRow(readU48(key, 0), row));
    }
  }

  /** The same if there are so many that they take much memory. */
  flushMany(): void {
    if (this.#known.size > KNOWN_MAX) this.flush();
  }

  /** Writes what was changed since the last time. */
  flush(): undefined {
    for (const session of this.#known.values()) {
      if (session.isTouched) this.#table.put(u48(session.id), rowOf(session));
      session.isTouched = false;
    }
    if (this.#known.size > KNOWN_MAX) this.#known.clear();
  }

  rows(): Iterable<Row> {
    return this.#table.rows(null, null);
  }
}

/**
 * The first reply to the write `seq` of a session, or null. It makes the same frame as it did then: what it says is
 * embedded as it was written.
 */
export function firstReply({ replies }: Session, seq: number): Reply | ErrorReply | null {
  const found = replies.find(seq);
  if (found === null) return null;
  const kept = Buffer.from(found);
  // The reply to a txn nests values more deeply than a request may.
  const [reply, written] = [unpackMap(kept), scanMap(kept, MESSAGE_DEPTH_MAX)];
  if (typeof reply === 'string' || typeof written === 'string') {
    throw new TypeError(`a kept reply cannot be read: ${reply}`);
  }
  if (reply['ok'] !== true) return reply as ErrorReply;
  return { ...Object.fromEntries(written), ok: true };
}

export function keepReply({ replies }: Session, seq: number, reply: Reply | ErrorReply): void {
  replies.add(seq, packPortable(reply));
}

const NOTHING = Buffer.alloc(0);
/** Sessions that stay in memory from one transaction to the next. */
const KNOWN_MAX = 64;
const ITEMS_AT = 5 * U48_BYTES;

function rowOf({ ttlMs, endsAt, lookAt, replies }: Session): Buffer {
  const { items } = replies;
  const row = u48s([ttlMs, endsAt, lookAt, replies.floor, replies.newest], items.length);
  row.set(items, ITEMS_AT);
  return row;
}

function readRow(id: number, row: Buffer): Session {
  const at = (place: number): number => readU48(row, place * U48_BYTES);
  const replies = new ReplyWindow(at(3), at(4), row.subarray(ITEMS_AT));
  return { id, ttlMs: at(0), endsAt: at(1), lookAt: at(2), replies, isTouched: false };
}
