import type { ByteSlice } from './byte-slice.ts';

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

  close(): Promise<void>;
}

/** An ordered map of byte strings. Keys have 1 to KEY_BYTES_MAX bytes and compare like memcmp. */
export interface Table {
  /**
   * Returns the value, or null. The buffer is valid only until the next call to any table of the
   * store.
   */
  get(key: Uint8Array): Buffer | null;

  /** Stores a copy of the key and the value. Requires a transaction. */
  put(key: Uint8Array, value: Uint8Array): void;

  /**
   * Updates a value in place: `update` writes a new value of `length` bytes based on the previous
   * one, and neither is copied. Requires a transaction.
   */
  revise(key: ByteSlice, length: number, update: RowUpdate): void;

  /**
   * Prefetches the keys with these hashes (`hashKey`), which will be updated next. This is only a
   * hint.
   */
  expect?(hashes: Int32Array): void;

  /** Removes the key if it exists. Requires a transaction. */
  remove(key: Uint8Array): void;

  /**
   * Iterates over the rows from `from` (inclusive) to `to` (exclusive). Rows are read lazily, so
   * the caller may stop early, but must not write to the table while iterating.
   */
  rows(...bounds: RangeBounds): Iterable<Row>;

  /** Like `rows`, but does not read the values. */
  keys(...bounds: RangeBounds): Iterable<Buffer>;
}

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
  revise(previous: Buffer | null | undefined, previousAt: number, target: Buffer, at: number): void;
}

/**
 * Merges drafts. A draft is a blind write: a value that was written without reading the previous
 * one, because that read can cost more than the rest of the write. The merge is deferred until the
 * draft is read or flushed.
 */
export interface DraftMerger {
  isDraft(value: Buffer, at: number): boolean;

  /** Merges the previous value into a draft. `previous` may be this same write, already flushed. */
  finish(draft: Buffer, previous: Buffer | null): void;
}

/** Implements `Table.revise` with `get` and `put`, for tables that cannot update in place. */
export function updateByCopy(
  table: Pick<Table, 'get' | 'put'>,
  { view: key }: ByteSlice,
  length: number,
  update: RowUpdate,
): void {
  const value = Buffer.allocUnsafe(length);
  update.revise(table.get(key), 0, value, 0);
  table.put(key, value);
}

/** A key range and a scan order. Null means unbounded. */
export type RangeBounds = readonly [
  from: Uint8Array | null,
  to: Uint8Array | null,
  order?: ScanOrder,
];

/**
 * The scan order: `rising` is ascending and `falling` is descending.
 * @default 'rising'
 */
export type ScanOrder = 'rising' | 'falling';

/** A key and its value. Both are copies, so the caller may keep them. */
export type Row = { readonly key: Buffer; readonly value: Buffer };

/** The longest key that every implementation accepts. LMDB's own limit is 1978 bytes. */
export const KEY_BYTES_MAX = 1536;
