import type { FastGetResult } from '../../protocol/client/fast-reply.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { ByteSlice } from '../engine/byte-slice.ts';
import type { DraftMerger, Row, RowUpdate, Table } from '../engine/store.ts';
import { readU48, U48_BYTES, writeU48 } from '../engine/u48.ts';

/** A key as it is now. */
export type KeyValue = {
  readonly value: Raw;
  /** The rev that wrote it last, and the one that made it. */
  readonly rev: number;
  readonly created: number;
  /** How often it was written since it was made; 1 when new. */
  readonly version: number;
};

/**
 * What the keys hold, one row each. A key is a row's key in UTF-8; its value is
 *
 *     offset  0  u48 rev    6  u48 created    12  u48 version    18  u48 lease, or 0
 *            24  the client's value, raw
 */
export class KeyTable {
  readonly #table: Table;
  readonly #update = new KeyRowUpdate();

  constructor(table: Table) {
    this.#table = table;
  }

  get(key: Uint8Array): KeyValue | null {
    const row = this.#table.get(key);
    return row && readRow(Buffer.from(row));
  }

  /** The same without a copy: see `Keys`. */
  find(key: Uint8Array, found: FastGetResult): boolean {
    const row = this.#table.get(key);
    if (row === null) return false;
    found.bytes = row;
    found.valueStart = VALUE_AT;
    found.rev = readU48(row, 0);
    found.created = readU48(row, CREATED_AT);
    found.version = readU48(row, VERSION_AT);
    return true;
  }

  /** The lease that a key has, 0 for none; null if there is no such key. */
  leaseOf(key: Uint8Array): number | null {
    const row = this.#table.get(key);
    return row && readU48(row, LEASE_AT);
  }

  /**
   * Writes `value` as the write number `rev` of the store.
   *
   * @param lease 0 for none, `keep` for the one that the key has.
   * @param mayDraft no key has a lease, and this one gets none.
   * @returns the lease that the key had before, or 0.
   */
  put(
    key: ByteSlice,
    value: ByteSlice,
    rev: number,
    lease: number | 'keep',
    mayDraft = false,
  ): number {
    this.#update.mayDraft = mayDraft;
    this.#update.value = value;
    this.#update.rev = rev;
    this.#update.lease = lease;
    this.#table.revise(key, VALUE_AT + value.length, this.#update);
    return this.#update.previousLease;
  }

  /** See `Table`. */
  prefetch(hashes: Int32Array): void {
    this.#table.expect?.(hashes);
  }

  remove(key: Uint8Array): void {
    this.#table.remove(key);
  }

  /** The keys from `from` to before `to` in the order of their bytes; null is no bound. */
  *between(
    from: Uint8Array | null,
    to: Uint8Array | null,
  ): Iterable<KeyValue & { readonly key: Buffer }> {
    for (const { key, value } of this.#table.rows(from, to)) yield { key, ...readRow(value) };
  }

  /** All rows as they are kept. */
  rows(): Iterable<Row> {
    return this.#table.rows(null, null);
  }

  /** Those behind `key`, which need not be there any more; without bytes it is before them all. */
  after(key: Buffer): Iterable<Row> {
    return this.#table.rows(key.length === 0 ? null : Buffer.concat([key, ZERO_BYTE]), null);
  }
}

/** Behind a key it makes the first place after that. */
const ZERO_BYTE = Buffer.alloc(1);

const CREATED_AT = U48_BYTES;
const VERSION_AT = 2 * U48_BYTES;
const LEASE_AT = 3 * U48_BYTES;
const VALUE_AT = 4 * U48_BYTES;

/** Stands where a draft would name the lease, which it does not have. Its version and what made it count from it on. */
const DRAFT = 2 ** 48 - 1;

export const KEY_DRAFT_MERGER: DraftMerger = {
  isDraft: (row, at) => row[at + LEASE_AT] === 0xff && readU48(row, at + LEASE_AT) === DRAFT,

  finish(draft, before) {
    writeU48(draft, 0, LEASE_AT);
    if (!before) return;
    const isSame = readU48(before, 0) === readU48(draft, 0);
    const draftWrites = isSame ? 0 : readU48(draft, VERSION_AT);
    writeU48(draft, readU48(before, CREATED_AT), CREATED_AT);
    writeU48(draft, readU48(before, VERSION_AT) + draftWrites, VERSION_AT);
  },
};

/** A row as it is written, out of the one before. */
class KeyRowUpdate implements RowUpdate {
  value = new ByteSlice();
  rev = 0;
  lease: number | 'keep' = 0;
  mayDraft = false;
  /** The lease that there was. */
  previousLease = 0;

  revise(
    previous: Buffer | null | undefined,
    previousAt: number,
    target: Buffer,
    at: number,
  ): void {
    const created = previous ? readU48(previous, previousAt + CREATED_AT) : this.rev;
    const version = previous ? readU48(previous, previousAt + VERSION_AT) + 1 : 1;
    const previousLease = previous ? readU48(previous, previousAt + LEASE_AT) : 0;
    const isDraft = previous === undefined || previousLease === DRAFT;
    const lease = this.lease === 'keep' ? previousLease : this.lease;
    this.previousLease = isDraft ? 0 : previousLease;
    writeU48(target, this.rev, at);
    writeU48(target, created, at + CREATED_AT);
    writeU48(target, version, at + VERSION_AT);
    writeU48(target, isDraft ? DRAFT : lease, at + LEASE_AT);
    this.value.copy(target, at + VALUE_AT);
  }
}

function readRow(row: Buffer): KeyValue {
  return {
    value: new Raw(row.subarray(VALUE_AT)),
    rev: readU48(row, 0),
    created: readU48(row, CREATED_AT),
    version: readU48(row, VERSION_AT),
  };
}
