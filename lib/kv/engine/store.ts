import type { ByteSlice } from './byte-slice.ts';

/**
 * Tables of bytes in byte order, in one store: what the state machine asks of a database. LMDB is
 * one side (`tables-lmdb.ts`), its double in memory, for the simulator and tests, the other.
 *
 * Everything but `close` is synchronous and happens in the caller's thread. When the store below
 * fails, that is a StorageError, and final.
 */
export interface Tables {
  /**
   * The table of that name, made if it is new. Not inside a transaction.
   *
   * @param drafts given if it has many rows, and those that are written together lie anywhere among them.
   */
  open(name: string, drafts?: DraftMerger): Table;

  /**
   * Runs `work`; all that it wrote is there afterwards, or, if it threw, none of it. Reads inside
   * see its writes at once, and reads after it, even in the same tick, see them too. Transactions
   * do not nest, and `work` is over when it returns: it must not be async.
   *
   * @param settle writes down what `work` left in the memory of its caller. Called within the transaction, or,
   *   by tables that keep writes back, only before they are handed on; then all of it is.
   */
  transaction(work: () => undefined, flush?: () => undefined): void;

  close(): Promise<void>;
}

/** Keys have 1 to KEY_BYTES_MAX bytes and compare like memcmp. */
export interface Table {
  /** The value, valid only until the next call to any table of the store: copy what you keep. */
  get(key: Uint8Array): Buffer | null;

  /** Writes, inside a transaction only. Key and value are copied before it returns. */
  put(key: Uint8Array, value: Uint8Array): void;

  /**
   * Writes a value of `length` bytes, which `revision` makes out of the one before, each where it lies: so neither
   * is copied on the way. Inside a transaction only.
   */
  revise(key: ByteSlice, length: number, update: RowUpdate): void;

  /** Keys with these hashes (`hashOf`) are revised next. Changes nothing but how long that takes. */
  expect?(hashes: Int32Array): void;

  /** Removes the key if it is there, inside a transaction only. */
  remove(key: Uint8Array): void;

  /**
   * The rows from `from` (inclusive) to `to` (exclusive), rising or falling.
   * Read as they are taken, so stop as early as you like, but do not write to the table meanwhile.
   */
  rows(...bounds: RangeBounds): Iterable<Row>;

  /** The same without reading the values. */
  keys(...bounds: RangeBounds): Iterable<Buffer>;
}

export interface RowUpdate {
  /** Whether the new value may be a draft. */
  readonly mayDraft: boolean;

  /**
   * Writes the new value to `at` of `into`, which may be where the one before is.
   *
   * @param before what holds that, from `beforeAt` on; null if there is none, undefined for a draft.
   */
  revise(previous: Buffer | null | undefined, previousAt: number, target: Buffer, at: number): void;
}

/** Values that are written without a look at the one before, which may take longer than all the rest. */
export interface DraftMerger {
  isDraft(value: Buffer, at: number): boolean;

  /** Puts in what follows from the value before, which may be this one already. */
  finish(draft: Buffer, previous: Buffer | null): void;
}

/** `Table.revise` of a table that has no place for a value before it is whole. */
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

/** Part of a table; null is no bound. */
export type RangeBounds = readonly [
  from: Uint8Array | null,
  to: Uint8Array | null,
  order?: ScanOrder,
];

/** `rising` unless said otherwise. */
export type ScanOrder = 'rising' | 'falling';

/** Copies, so they may be kept. */
export type Row = { readonly key: Buffer; readonly value: Buffer };

/** Longest key that every side takes; LMDB would take 1978 bytes. */
export const KEY_BYTES_MAX = 1536;
