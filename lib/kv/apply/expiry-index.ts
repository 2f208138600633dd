import type { Row, Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';
import { KEY_DEADLINES_START } from '../keys/key-deadlines.ts';

export type ExpiringKind = 'session' | 'lease';
/** A session or lease, and the log time in ms at which to check it for expiry. */
export type Deadline = { readonly kind: ExpiringKind; readonly id: number; readonly at: number };

const KINDS: readonly ExpiringKind[] = ['session', 'lease'];
const KEY_BYTES = 2 * U48_BYTES + 1;
/** A placeholder row value. Only the row key carries information. */
const PRESENT = Buffer.from([1]);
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
    const due: Deadline[] = [];
    const next = this.next;
    if (next === null || next > now) return due;
    const upperBound = encodeDeadline({ kind: 'session', id: 0, at: now + 1 });
    for (const key of this.#table.keys(null, upperBound)) {
      due.push(decodeDeadline(key));
      if (due.length === max) break;
    }
    return due;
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
