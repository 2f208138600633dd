import { STORED_NUMBER_MAX } from '../../protocol/client/request.ts';
import { PRESENT, type Row, type Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48, u48s } from '../engine/u48.ts';
import { OwnerCounts } from '../owners.ts';
import type { ExpiryIndex } from '../time/expiry-index.ts';

/** The maximum number of keys per lease. It is limited because one log entry deletes them all. */
export const LEASE_KEYS_MAX = 1024;

export type Lease = {
  readonly id: number;
  readonly ttlMs: number;
  /** The expiry time, in ms of log time. */
  readonly expiresAt: number;
  /** The time of its row in `ExpiryIndex`, which is its expiry time as of the last check. */
  readonly checkAt: number;
  /** The number of attached keys. */
  readonly keys: number;
  /** See `OwnerCounts`. It is 0 until cluster version 8. */
  readonly owner: number;
};

/**
 * Stores leases. A lease that is not renewed expires, and its keys are deleted with it. Each lease
 * is a row in the table `leases`, keyed by its ID (`idForEntry`):
 *
 *     offset  0  u48 ttl    6  u48 expiresAt    12  u48 checkAt    18  u48 key count    [24  u48 owner]
 *
 * The table `leased` indexes the attached keys by the u48 lease ID followed by the key. The row of
 * each key also holds its lease ID (see `KeyTable`).
 */
export class LeaseTable {
  readonly owners: OwnerCounts;
  readonly #table: Table;
  readonly #leased: Table;
  readonly #deadlines: ExpiryIndex;
  count = 0;
  /** The number of keys that are attached to any lease. */
  keyCount = 0;
  /** The lease that `has` found last, unless it has been removed since. */
  #lastFound = 0;

  /** @param base For a dry run, the leases that the tables start with. */
  constructor(table: Table, leased: Table, deadlines: ExpiryIndex, base?: LeaseTable) {
    this.#table = table;
    this.#leased = leased;
    this.#deadlines = deadlines;
    this.count = base?.count ?? 0;
    this.keyCount = base?.keyCount ?? 0;
    this.owners = new OwnerCounts(base?.owners);
    for (const { keys, owner } of base ? [] : this.from(0)) {
      this.owners.add(owner, 1);
      this.count += 1;
      this.keyCount += keys;
    }
  }

  find(id: number): Lease | null {
    const row = this.#table.get(u48(id));
    return row && readRow(id, row);
  }

  /** Returns whether a lease exists. It remembers the last one, because a worker names its lease in every take. */
  has(id: number): boolean {
    if (id !== this.#lastFound && this.#table.get(u48(id)) === null) return false;
    this.#lastFound = id;
    return true;
  }

  hasOwner(id: number): boolean {
    return Boolean(this.find(id)?.owner);
  }

  /** Yields the leases whose ID is at least `first`, in ascending order. */
  *from(first: number): Iterable<Lease> {
    if (first > STORED_NUMBER_MAX) return;
    for (const { key, value } of this.#table.rows(u48(first), null)) {
      yield readRow(readU48BE(key, 0), value);
    }
  }

  /** Returns the keys of a lease in byte order. */
  keysOf({ id }: Lease): readonly Buffer[] {
    return Array.from(this.#leased.keys(u48(id), u48(id + 1)), (row) => row.subarray(U48_BYTES));
  }

  grant(id: number, ttlMs: number, expiresAt: number, owner = 0): void {
    this.#write({ id, ttlMs, expiresAt, checkAt: expiresAt, keys: 0, owner });
    this.owners.add(owner, 1);
    this.#deadlines.add({ kind: 'lease', id, at: expiresAt });
    this.count += 1;
  }

  renew(lease: Lease, expiresAt: number): void {
    this.#write({ ...lease, expiresAt });
  }

  /** Moves the expiry check to the lease's current expiry time. */
  reschedule(lease: Lease): void {
    const { id, checkAt, expiresAt } = lease;
    this.#deadlines.remove({ kind: 'lease', id, at: checkAt });
    this.#deadlines.add({ kind: 'lease', id, at: expiresAt });
    this.#write({ ...lease, checkAt: expiresAt });
  }

  /** Removes a lease and returns its keys in byte order. The caller must delete those keys. */
  remove(lease: Lease): readonly Buffer[] {
    const { id, checkAt } = lease;
    this.#deadlines.remove({ kind: 'lease', id, at: checkAt });
    this.#table.remove(u48(id));
    this.#lastFound = 0;
    this.count -= 1;
    this.owners.add(lease.owner, -1);
    this.keyCount -= lease.keys;
    const keys = this.keysOf(lease);
    for (const key of keys) this.#leased.remove(leasedKey(id, key));
    return keys;
  }

  /** Attaches a key to the lease `id`, which must exist. */
  attach(id: number, key: Uint8Array): void {
    this.#leased.put(leasedKey(id, key), PRESENT);
    this.#addKeys(id, 1);
  }

  detach(id: number, key: Uint8Array): void {
    this.#leased.remove(leasedKey(id, key));
    this.#addKeys(id, -1);
  }

  #addKeys(id: number, delta: number): void {
    const lease = this.find(id);
    if (!lease) return;
    this.#write({ ...lease, keys: lease.keys + delta });
    this.keyCount += delta;
  }

  /** Yields the rows of both tables in their stored form. */
  *rows(): Iterable<Row> {
    yield* this.#table.rows(null, null);
    yield* this.#leased.rows(null, null);
  }

  #write({ id, ttlMs, expiresAt, checkAt, keys, owner }: Lease): void {
    const fields = [ttlMs, expiresAt, checkAt, keys];
    if (owner !== 0) fields.push(owner);
    this.#table.put(u48(id), u48s(fields));
  }
}

function readRow(id: number, row: Buffer): Lease {
  const at = (i: number): number => readU48BE(row, i * U48_BYTES);
  const owner = row.length > 4 * U48_BYTES ? at(4) : 0;
  return { id, ttlMs: at(0), expiresAt: at(1), checkAt: at(2), keys: at(3), owner };
}

function leasedKey(id: number, key: Uint8Array): Buffer {
  return Buffer.concat([u48(id), key]);
}
