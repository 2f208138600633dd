import type { FastGetResult } from '../../protocol/client/fast-reply.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { ByteSlice, compareKeys, copyBytes, successorOf } from '../engine/byte-slice.ts';
import {
  type DraftMerger,
  type RangeBounds,
  type Row,
  type RowUpdate,
  type RowVisitor,
  type ScannedRow,
  scanTable,
  type Table,
} from '../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';

/**
 * What ends the life of a key, as one u48 in its row:
 *
 * - 0: nothing, the key is permanent;
 * - `TTL_BASE` plus a log time: its own TTL, which expires at that time (since cluster version 4);
 * - anything else: the lease with that ID.
 *
 * A lease ID is a log index or is at least 2^47 (`idForEntry`), so the ranges do not overlap.
 */
export type Lifetime = number;

export const PERMANENT: Lifetime = 0;
const TTL_BASE = 2 ** 46;

export function expiringAt(logTime: number): Lifetime {
  return TTL_BASE + logTime;
}

/** Returns the log time at which a key's own TTL expires, or null if it has none. */
export function expiryOf(lifetime: Lifetime): number | null {
  return lifetime >= TTL_BASE && lifetime < 2 * TTL_BASE ? lifetime - TTL_BASE : null;
}

/** Returns the ID of a key's lease, or 0 if it has none. */
export function leaseOf(lifetime: Lifetime): number {
  return expiryOf(lifetime) === null ? lifetime : 0;
}

/** The current value and metadata of a key. */
export type StoredKeyValue = StoredMetadata & { readonly value: Raw };

export type StoredMetadata = {
  /** The revision of the last write. */
  readonly rev: number;
  /** The revision at which the key was created. */
  readonly created: number;
  /** The number of writes since the key was created, starting at 1. */
  readonly version: number;
  readonly lifetime: Lifetime;
};

/**
 * The table of current keys. The row key is the client's key in UTF-8, and the row value is
 *
 *     offset  0  u48 rev    6  u48 created    12  u48 version    18  u48 `Lifetime`
 *            24  the client's value, as raw MessagePack
 */
export class KeyTable {
  readonly emptySpans = new EmptySpans();
  readonly #table: Table;
  readonly #update = new KeyRowUpdate();

  constructor(table: Table) {
    this.#table = table;
  }

  get(key: Uint8Array): StoredKeyValue | null {
    const row = this.#table.get(key);
    return row && readRow(Buffer.from(row));
  }

  /**
   * Like `get`, but fills `found` without copying the row. Returns false if the key does not exist.
   */
  find(key: Uint8Array, found: FastGetResult): boolean {
    const row = this.#table.get(key);
    if (row === null) return false;
    found.bytes = row;
    found.valueStart = VALUE_AT;
    found.rev = readU48BE(row, 0);
    found.created = readU48BE(row, CREATED_AT);
    found.version = readU48BE(row, VERSION_AT);
    found.lease = leaseOf(readU48BE(row, LIFETIME_AT));
    return true;
  }

  /** Like `get`, but does not read the value. */
  metadataOf(key: Uint8Array): StoredMetadata | null {
    const row = this.#table.peek(key)?.head ?? this.#table.get(key);
    return row && readMetadata(row, 0);
  }

  /** Returns the size of a value without reading it, or 0 if the key does not exist. */
  valueBytesOf(key: Uint8Array): number {
    const row = this.#table.peek(key) ?? this.#table.get(key);
    return row ? row.length - VALUE_AT : 0;
  }

  /** Returns null if the key does not exist. */
  lifetimeOf(key: Uint8Array): Lifetime | null {
    // Only `get` proves that a key is absent.
    const row = this.#table.peek(key)?.head ?? this.#table.get(key);
    return row && readU48BE(row, LIFETIME_AT);
  }

  /**
   * Writes `value` at revision `rev`.
   *
   * @param lifetime `keep` retains the key's current lease or TTL.
   * @param mayDraft Allows a blind write. No key may have a lease or a TTL, including this one.
   * @returns The key's previous lifetime.
   */
  put(
    key: ByteSlice,
    value: ByteSlice,
    rev: number,
    lifetime: Lifetime | 'keep',
    mayDraft = false,
  ): Lifetime {
    if (this.emptySpans.size > 0) this.emptySpans.exclude(key.toBuffer());
    this.#update.mayDraft = mayDraft;
    this.#update.value = value;
    this.#update.rev = rev;
    this.#update.lifetime = lifetime;
    this.#table.updateInPlace(key, VALUE_AT + value.length, this.#update);
    return this.#update.previousLifetime;
  }

  prefetch(hashes: Int32Array): void {
    this.#table.prefetch?.(hashes);
  }

  remove(key: Uint8Array): void {
    this.#table.remove(key);
  }

  /** Yields the keys within `bounds`, with their values. */
  *between(...bounds: RangeBounds): Iterable<StoredKeyValue & { readonly key: Buffer }> {
    for (const { key, value } of this.#table.rows(...bounds)) yield { key, ...readRow(value) };
  }

  /** See `Table.scan`. `readMetadata` and `copyValue` decode the rows. */
  scan(bounds: RangeBounds, visit: RowVisitor): boolean {
    return this.emptySpans
      .subtractFrom(bounds)
      .every((part) => scanTable(this.#table, part, visit));
  }

  /** Copies the client's value of a row, and returns its end in `target`. It invalidates the row. */
  copyValue({ key, value, valueBytes }: ScannedRow, target: Buffer, at: number): number {
    if (value.length === valueBytes)
      return copyBytes(value.bytes, value.start + VALUE_AT, value.end, target, at);
    return copyBytes(this.#table.get(key.view) as Buffer, VALUE_AT, valueBytes, target, at);
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.#table.keys(...bounds);
  }

  /** Returns all rows in their stored form. */
  rows(): Iterable<Row> {
    return this.#table.rows(null, null);
  }

  /** Returns the rows after `key`, which need not exist. An empty key returns all rows. */
  after(key: Buffer): Iterable<Row> {
    return this.#table.rows(key.length === 0 ? null : successorOf(key), null);
  }
}

const CREATED_AT = U48_BYTES;
const VERSION_AT = 2 * U48_BYTES;
const LIFETIME_AT = 3 * U48_BYTES;
const VALUE_AT = 4 * U48_BYTES;

/** The size of the metadata in a row, which does not count against the quota. */
export const KEY_METADATA_BYTES = VALUE_AT;

/**
 * Marks a draft in the lifetime field, which drafts do not use. In a draft, `created` and `version`
 * cover only the writes since the draft was started.
 */
const DRAFT = 2 ** 48 - 1;

export const KEY_DRAFT_MERGER: DraftMerger = {
  isDraft: (row, at) =>
    row[at + LIFETIME_AT] === 0xff && readU48BE(row, at + LIFETIME_AT) === DRAFT,

  finish(draft, previous) {
    writeU48BE(draft, 0, LIFETIME_AT);
    if (!previous) return;
    const isAlreadyFlushed = readU48BE(previous, 0) === readU48BE(draft, 0);
    const draftWrites = isAlreadyFlushed ? 0 : readU48BE(draft, VERSION_AT);
    writeU48BE(draft, readU48BE(previous, CREATED_AT), CREATED_AT);
    writeU48BE(draft, readU48BE(previous, VERSION_AT) + draftWrites, VERSION_AT);
  },
};

/** Builds a key's new row from its previous row. One instance is reused for all writes. */
class KeyRowUpdate implements RowUpdate {
  value = new ByteSlice();
  rev = 0;
  lifetime: Lifetime | 'keep' = 0;
  mayDraft = false;
  /** Set by `write`. */
  previousLifetime = 0;

  write(previous: Buffer | null | undefined, previousAt: number, target: Buffer, at: number): void {
    const created = previous ? readU48BE(previous, previousAt + CREATED_AT) : this.rev;
    const version = previous ? readU48BE(previous, previousAt + VERSION_AT) + 1 : 1;
    const previousLifetime = previous ? readU48BE(previous, previousAt + LIFETIME_AT) : 0;
    const isDraft = previous === undefined || previousLifetime === DRAFT;
    const lifetime = this.lifetime === 'keep' ? previousLifetime : this.lifetime;
    this.previousLifetime = isDraft ? 0 : previousLifetime;
    writeU48BE(target, this.rev, at);
    writeU48BE(target, created, at + CREATED_AT);
    writeU48BE(target, version, at + VERSION_AT);
    writeU48BE(target, isDraft ? DRAFT : lifetime, at + LIFETIME_AT);
    this.value.copy(target, at + VALUE_AT);
  }
}

function readRow(row: Buffer): StoredKeyValue {
  const { rev, created, version, lifetime } = readMetadata(row, 0);
  return { value: new Raw(row.subarray(VALUE_AT)), rev, created, version, lifetime };
}

export function readMetadata(row: Uint8Array, at: number): StoredMetadata {
  return {
    rev: readU48BE(row, at),
    created: readU48BE(row, at + CREATED_AT),
    version: readU48BE(row, at + VERSION_AT),
    lifetime: readU48BE(row, at + LIFETIME_AT),
  };
}

/** The keys from `from` (inclusive) to `to` (exclusive). */
type Span = { readonly from: Uint8Array; readonly to: Uint8Array };

/**
 * The spans of keys that the current log entry has deleted. Their tombstones are not flushed during
 * the entry, so each later range of the same txn would otherwise have to pass all of them.
 */
class EmptySpans {
  /** Sorted by `from`. They may overlap. */
  #spans: Span[] = [];

  get size(): number {
    return this.#spans.length;
  }

  /** Records that no key exists from `first` to `last`, both inclusive. */
  add(first: Uint8Array, last: Uint8Array): void {
    this.#replace([...this.#spans, { from: first, to: successorOf(last) }]);
  }

  /** Records that a key exists again. */
  exclude(key: Uint8Array): void {
    const split = ({ from, to }: Span): Span[] => [
      { from, to: key },
      { from: successorOf(key), to },
    ];
    const hasKey = ({ from, to }: Span): boolean =>
      compareKeys(from, key) <= 0 && compareKeys(key, to) < 0;
    this.#replace(this.#spans.flatMap((span) => (hasKey(span) ? split(span) : span)));
  }

  clear(): void {
    if (this.#spans.length > 0) this.#spans = [];
  }

  /** Returns the parts of a range that can have keys, in the order of its scan. */
  subtractFrom([first, end, order = 'ascending']: RangeBounds): readonly RangeBounds[] {
    const parts: RangeBounds[] = [];
    let start = first;
    for (const { from, to } of this.#spans) {
      if (end && compareKeys(from, end) >= 0) break;
      if (!start || compareKeys(start, from) < 0) parts.push([start, from, order]);
      if (!start || compareKeys(start, to) < 0) start = to;
    }
    if (!start || !end || compareKeys(start, end) < 0) parts.push([start, end, order]);
    return order === 'descending' ? parts.reverse() : parts;
  }

  #replace(spans: Span[]): void {
    this.#spans = spans.sort((a, b) => compareKeys(a.from, b.from));
  }
}
