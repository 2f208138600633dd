import { PRESENT, type Row, type Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';

export type ExpiringKind = 'session' | 'lease';
/** A session or lease, and the log time in ms at which to check it for expiry. */
export type Deadline = { readonly kind: ExpiringKind; readonly id: number; readonly at: number };

const KINDS: readonly ExpiringKind[] = ['session', 'lease'];
const KEY_BYTES = 2 * U48_BYTES + 1;
/** The most rows that `skipRenewed` reads. */
export const SKIPPED_ROWS_MAX = 1024;

/**
 * Sessions and leases, ordered by when to check them for expiry. All information is in the row key:
 *
 *     u48 log time in ms   u8 kind   u48 id
 *
 * Renewal does not move the row, because every write in a session renews it. Instead, a check that
 * finds a later expiry time reschedules the row.
 */
export class ExpiryIndex {
  readonly #table: Table;
  /** Caches `next`. Undefined if it must be looked up again. */
  #next: number | null | undefined = undefined;
  /** Nothing expires before this time. It is not replicated, so no write may depend on it. */
  #notBefore = 0;

  constructor(table: Table) {
    this.#table = table;
  }

  /** The earliest deadline, or null if there is none. */
  get next(): number | null {
    if (this.#next === undefined) {
      const [first] = this.#table.keys(null, KEY_DEADLINES_START);
      this.#next = first ? readU48BE(first, 0) : null;
    }
    return this.#next;
  }

  /** The earliest time at which something may expire. It is `next`, or later after `skipRenewed`. */
  get nextExpiry(): number | null {
    const { next } = this;
    return next === null ? null : Math.max(next, this.#notBefore);
  }

  /**
   * Moves `nextExpiry` past the rows of sessions and leases that were renewed, without changing a row.
   * The result stays valid, because a further renewal only postpones an expiry.
   */
  skipRenewed(findExpiry: (deadline: Deadline) => number | undefined): void {
    let earliest = Number.POSITIVE_INFINITY;
    let count = 0;
    for (const key of this.#table.keys(null, KEY_DEADLINES_START)) {
      const deadline = decodeDeadline(key);
      if (deadline.at >= earliest) break;
      count += 1;
      const expiresAt = count > SKIPPED_ROWS_MAX ? undefined : findExpiry(deadline);
      earliest = Math.min(earliest, Math.max(deadline.at, expiresAt ?? 0));
    }
    if (count > 0) this.#notBefore = earliest;
  }

  add(deadline: Deadline): void {
    this.#notBefore = Math.min(this.#notBefore, deadline.at);
    this.#table.put(encodeDeadline(deadline), PRESENT);
    this.#next = undefined;
  }

  remove(deadline: Deadline): void {
    this.#table.remove(encodeDeadline(deadline));
    this.#next = undefined;
  }

  /** Returns all rows of the table, including those of `KeyDeadlines`. */
  rows(): Iterable<Row> {
    return this.#table.rows(null, null);
  }

  /** Returns up to `max` deadlines at or before `now`, earliest first. */
  due(now: number, max: number): readonly Deadline[] {
    const { next } = this;
    if (next === null || next > now) return [];
    const keys = this.#table.keys(null, encodeDeadline({ kind: 'session', id: 0, at: now + 1 }));
    return Iterator.from(keys).take(max).map(decodeDeadline).toArray();
  }
}

function encodeDeadline({ kind, id, at }: Deadline): Buffer {
  const key = Buffer.allocUnsafe(KEY_BYTES);
  writeU48BE(key, at, 0);
  key.writeUInt8(KINDS.indexOf(kind), U48_BYTES);
  writeU48BE(key, id, U48_BYTES + 1);
  return key;
}

function decodeDeadline(key: Buffer): Deadline {
  const kind = KINDS[key.readUInt8(U48_BYTES)] ?? 'session';
  return { at: readU48BE(key, 0), kind, id: readU48BE(key, U48_BYTES + 1) };
}

/** The first byte of these rows. No log time starts with it, so they follow those of `ExpiryIndex`. */
const KEY_DEADLINES_START = Buffer.from([0xff]);
const KEY_AT = 1 + U48_BYTES;
const NO_KEY = Buffer.alloc(0);

/**
 * The keys that have their own TTL, in order of expiry. Each has exactly one row:
 *
 *     u8 0xff   u48 log time in ms   key
 *
 * The rows share the table of `ExpiryIndex`, so a database without TTLs is the same as before
 * cluster version 4. They form a separate queue, so that a mass expiry of keys does not delay that
 * of a lease, on which a lock may be waiting.
 */
export class KeyDeadlines {
  readonly #table: Table;
  /** The number of keys with a TTL. The caller persists it in the transaction that changes it. */
  count: number;
  /** No deadline is earlier. Scans start here, to skip the tombstones of expired keys. */
  #lowerBound = 0;
  /** Whether `#lowerBound` is known to be a deadline. */
  #isBoundExact = false;

  /** @param count The value of `count` when the table was last written. */
  constructor(table: Table, count: number) {
    this.#table = table;
    this.count = count;
  }

  /** The earliest deadline, or null if there is none. */
  get next(): number | null {
    if (this.count === 0) return null;
    if (!this.#isBoundExact) {
      const [first] = this.#table.keys(encodeKeyDeadline(this.#lowerBound, NO_KEY), null);
      if (!first) return null;
      this.#lowerBound = readU48BE(first, 1);
      this.#isBoundExact = true;
    }
    return this.#lowerBound;
  }

  add(at: number, key: Uint8Array): void {
    this.#table.put(encodeKeyDeadline(at, key), PRESENT);
    this.count += 1;
    this.#lowerBound = Math.min(this.#lowerBound, at);
  }

  remove(at: number, key: Uint8Array): void {
    this.#table.remove(encodeKeyDeadline(at, key));
    this.count -= 1;
    if (at === this.#lowerBound) this.#isBoundExact = false;
  }

  /** Returns up to `max` keys whose deadline is at or before `now`, earliest first. */
  due(now: number, max: number): readonly Buffer[] {
    const { next } = this;
    if (next === null || next > now) return [];
    const [from, to] = [encodeKeyDeadline(next, NO_KEY), encodeKeyDeadline(now + 1, NO_KEY)];
    const rows = Iterator.from(this.#table.keys(from, to)).take(max);
    return rows.map((row) => row.subarray(KEY_AT)).toArray();
  }
}

function encodeKeyDeadline(at: number, key: Uint8Array): Buffer {
  const row = Buffer.allocUnsafe(KEY_AT + key.length);
  row.set(KEY_DEADLINES_START, 0);
  writeU48BE(row, at, 1);
  row.set(key, KEY_AT);
  return row;
}
