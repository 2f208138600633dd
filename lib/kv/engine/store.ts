/** The storage engine: the interface of tables, and the write-back cache in front of LMDB (write-back-store.ts). */

import { ByteSlice } from './byte-slice.ts';

/**
 * An ordered, transactional store of named tables: the storage interface of the state machine.
 * Nodes use LMDB, and the simulator and tests use an in-memory implementation.
 *
 * All methods except `close` are synchronous. A failure of the underlying storage throws a
 * StorageError and is fatal.
 */
export interface Tables {
  /**
   * Opens a table, creating it if necessary. Must not be called inside a transaction.
   *
   * @param drafts Pass this for a large table with random writes, to enable blind writes.
   */
  open(name: string, drafts?: DraftMerger): Table;

  /**
   * Runs `work` atomically: if it throws, none of its writes take effect. Its writes are visible
   * immediately, both inside the transaction and after it. Transactions cannot be nested, and
   * `work` must be synchronous.
   *
   * @param flush Writes any state that `work` left in the caller's memory. It is called inside the
   * transaction. A store that buffers writes may defer the call until it writes its buffer back.
   */
  transaction(work: () => undefined, flush?: () => undefined): void;

  /**
   * Backpressure: while this is set, the caller should start no transaction, or the store's
   * backlog may grow without limit. The promise never rejects.
   */
  readonly busyUntil?: Promise<unknown> | null;

  /**
   * True while the store works off a backlog that makes scans slow. It turns false at least one
   * event loop iteration before `busyUntil` resolves, so a reader that waits for it gets a turn.
   */
  readonly isCatchingUp?: boolean;

  close(): Promise<void>;
}

/** An ordered map of byte strings. Keys have 1 to KEY_BYTES_MAX bytes and compare like memcmp. */
export interface Table {
  /**
   * Returns the value, or null. The buffer is valid only until the next call to any table of the
   * store.
   */
  get(key: Uint8Array): Buffer | null;

  /**
   * Like `get`, but returns only the start of the value, so its cost does not depend on the size.
   * Unlike `get`, it may miss a row whose key is damaged.
   */
  peek(key: Uint8Array): ValueHead | null;

  /** Stores a copy of the key and the value. Requires a transaction. */
  put(key: Uint8Array, value: Uint8Array): void;

  /**
   * Updates a value in place: `update` writes a new value of `length` bytes based on the first
   * PEEK_BYTES of the previous one, and neither is copied. Requires a transaction.
   */
  updateInPlace(key: ByteSlice, length: number, update: RowUpdate): void;

  /**
   * Prefetches the keys with these hashes (`hashKey`), which will be updated next. This is only a
   * hint.
   */
  prefetch?(hashes: Int32Array): void;

  /** Removes the key if it exists. Requires a transaction. */
  remove(key: Uint8Array): void;

  /**
   * Iterates over the rows from `from` (inclusive) to `to` (exclusive). Rows are read lazily, so
   * the caller may stop early, but must not write to the table while iterating.
   */
  rows(...bounds: RangeBounds): Iterable<Row>;

  /** Like `rows`, but does not read the values. */
  keys(...bounds: RangeBounds): Iterable<Buffer>;

  /**
   * Like `rows`, but copies nothing, which makes a long scan several times faster. Returns false if
   * `visit` has ended the scan. Call it through `scanTable`.
   */
  scan?(bounds: RangeBounds, visit: RowVisitor): boolean;
}

/** A row that is valid only while it is visited. */
export type ScannedRow = {
  readonly key: ByteSlice;
  /** The whole value, or at least the first PEEK_BYTES of a long one. */
  readonly value: ByteSlice;
  /** The length of the whole value. */
  valueBytes: number;
};

/**
 * Returns whether the scan continues. It may use the store only to `get` a row whose value is
 * incomplete, which invalidates `row.value`.
 */
export type RowVisitor = (row: ScannedRow) => boolean;

export interface RowUpdate {
  /** Whether the new value may be a draft (see `DraftMerger`). */
  readonly mayDraft: boolean;

  /**
   * Writes the new value to `target` at offset `at`, which may be the location of the previous
   * value.
   *
   * @param previous Holds the previous value at `previousAt`. Null if there is none, and undefined
   * if it was not read, in which case the new value must be a draft.
   */
  write(previous: Buffer | null | undefined, previousAt: number, target: Buffer, at: number): void;
}

/**
 * Merges drafts. A draft is a blind write: a value that was written without reading the previous
 * one, because that read can cost more than the rest of the write. The merge is deferred until the
 * draft is read or flushed.
 */
export interface DraftMerger {
  isDraft(value: Buffer, at: number): boolean;

  /**
   * Merges the first PEEK_BYTES of the previous value into a draft. `previous` may be this same
   * write, already flushed.
   */
  finish(draft: Buffer, previous: Buffer | null): void;
}

/** Implements `Table.updateInPlace` with `get` and `put`, for tables that cannot update in place. */
export function updateByCopy(
  table: Pick<Table, 'get' | 'put'>,
  { view: key }: ByteSlice,
  length: number,
  update: RowUpdate,
): void {
  const value = Buffer.allocUnsafe(length);
  update.write(table.get(key), 0, value, 0);
  table.put(key, value);
}

/** Implements `Table.rows` with `keys` and `get`. */
export function* readRows(table: Pick<Table, 'keys' | 'get'>, bounds: RangeBounds): Iterable<Row> {
  for (const key of table.keys(...bounds)) {
    yield { key, value: Buffer.from(table.get(key) as Buffer) };
  }
}

export function createScannedRow(): ScannedRow {
  return { key: new ByteSlice(), value: new ByteSlice(), valueBytes: 0 };
}

/** Calls `Table.scan`, or imitates it for a table that lacks it. */
export function scanTable(table: Table, bounds: RangeBounds, visit: RowVisitor): boolean {
  return table.scan ? table.scan(bounds, visit) : scanByKeys(table, bounds, visit);
}

/** Implements `Table.scan` with `keys` and `peek`. */
export function scanByKeys(table: Table, bounds: RangeBounds, visit: RowVisitor): boolean {
  const row = createScannedRow();
  for (const key of table.keys(...bounds)) {
    const { head, length } = table.peek(key) as ValueHead;
    row.key.set(key);
    row.value.set(head);
    row.valueBytes = length;
    if (!visit(row)) return false;
  }
  return true;
}

/** Runs all steps of a long read at once, and returns its result. */
export function finishSteps<Result>(steps: Generator<undefined, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** A key range and a scan order. Null means unbounded. */
export type RangeBounds = readonly [
  from: Uint8Array | null,
  to: Uint8Array | null,
  order?: ScanOrder,
];

/** @default 'ascending' */
export type ScanOrder = 'ascending' | 'descending';

/** A key and its value. Both are copies, so the caller may keep them. */
export type Row = { readonly key: Buffer; readonly value: Buffer };

/** The value of a row whose key carries all the information. */
export const PRESENT: Buffer = Buffer.from([1]);

/** The longest key that every implementation accepts. LMDB's own limit is 1978 bytes. */
export const KEY_BYTES_MAX = 1536;

/** The least part of a value that `Table.peek` provides. */
export const PEEK_BYTES = 32;

/** The length of a value, and a buffer with at least its first PEEK_BYTES. */
export type ValueHead = { readonly head: Buffer; readonly length: number };

export function headOf(value: Buffer | null): ValueHead | null {
  return value && { head: value, length: value.length };
}
