import { renameSync, statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';
import { type Database, open, type RangeOptions, type RootDatabase } from 'lmdb';
import { storageError } from '../../storage/fs/node-disk.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { ByteSlice } from '../engine/byte-slice.ts';
import {
  type RangeBounds,
  type Row,
  type RowUpdate,
  type Table,
  type Tables,
  updateByCopy,
} from '../engine/store.ts';
import { copyFile } from './compacting-copy.ts';
import { extendFile, findHeaderError, isShorter } from './file-checks.ts';

type LmdbDatabase = Database<Buffer, Buffer>;

/** Disables LMDB's encoders, so that keys and values are raw bytes. */
const BINARY_ENCODING = { encoding: 'binary', keyEncoding: 'binary' } as const;

/**
 * Stores tables in one LMDB file, without syncing. A committed transaction survives a process
 * crash, because it is in the page cache. A host crash can leave the file corrupt, and LMDB has no
 * checksums to detect that. The file must therefore be disposable; `openDatabase` decides when to
 * discard it.
 *
 * Pages are written with pwrite. A writable memory map would halve the cost of a put, but a full
 * disk would then kill the process with SIGBUS instead of returning an error.
 */
export class LmdbStore implements Tables {
  #env: RootDatabase<Buffer, Buffer>;
  readonly #tables = new Map<string, LmdbTable>();
  readonly #path: string;
  readonly #translateError: TranslateError;
  readonly #corruptionError: (reason: string) => StorageError;
  #isWriting = false;
  #copying: Promise<void> = Promise.resolve();

  /**
   * @param path The file, which is created if it is missing. LMDB puts a lock file next to it.
   * @param onCorruption Called before the error is thrown if the file is found to be corrupt.
   * @param readOnly Opens an existing file without modifying it. The lock file is still used.
   * @throws {StorageError} if the file cannot be opened as an LMDB file.
   */
  constructor(path: string, onCorruption: () => void, readOnly = false) {
    const translateError = (error: unknown): unknown =>
      translateLmdbError(error, path, onCorruption);
    this.#path = path;
    this.#translateError = translateError;
    this.#corruptionError = (reason) => corruptionError(path, reason, onCorruption);
    try {
      const error = findHeaderError(path);
      if (error !== null) throw corruptionError(path, error, onCorruption);
      this.#env = openEnvironment(path, readOnly);
      const { root, lastPageNumber } = this.#env.getStats() as Stats;
      const bytes = (lastPageNumber + 1) * root.pageSize;
      if (!readOnly) extendFile(path, bytes);
      else if (isShorter(path, bytes))
        throw corruptionError(path, 'the file is truncated', onCorruption);
    } catch (error) {
      throw translateError(error);
    }
  }

  open(name: string): Table {
    assert(!this.#isWriting, 'cannot open a table inside a transaction');
    try {
      const table =
        this.#tables.get(name) ??
        new LmdbTable(this.#openTable(name), () => this.#isWriting, this.#translateError);
      this.#tables.set(name, table);
      return table;
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  #openTable(name: string): LmdbDatabase {
    const store = this.#env.openDB<Buffer, Buffer>({ name, ...BINARY_ENCODING });
    // A read-only environment cannot create a table, and returns undefined for a missing one.
    if (!store) throw this.#corruptionError(`table ${name} is missing`);
    return store;
  }

  /** Returns the size of the file, and of the pages that the open tables use. */
  measure(): { readonly fileBytes: number; readonly usedBytes: number } {
    try {
      const { root, lastPageNumber } = this.#env.getStats() as Stats;
      let pages = 0;
      for (const { store } of this.#tables.values()) {
        const stats = store.getStats() as TableStats;
        pages += stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
      }
      return { fileBytes: (lastPageNumber + 1) * root.pageSize, usedBytes: pages * root.pageSize };
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  /**
   * Atomically replaces the file with the one at `path`, which must hold the same rows. The open
   * tables remain valid. No copy may be in progress.
   */
  async switchTo(path: string): Promise<void> {
    assert(!this.#isWriting, 'cannot replace the file inside a transaction');
    const previous = this.#env;
    let unused: RootDatabase<Buffer, Buffer> | null = null;
    try {
      unused = this.#env = openEnvironment(path, false);
      const opened = [...this.#tables].map(([name, table]) => ({
        table,
        to: this.#openTable(name),
      }));
      // LMDB identifies an open file by its lock file, so the two must keep matching names.
      renameSync(`${path}-lock`, `${this.#path}-lock`);
      renameSync(path, this.#path);
      for (const { table, to } of opened) table.store = to;
      unused = previous;
    } catch (error) {
      this.#env = previous;
      throw this.#translateError(error);
    } finally {
      await unused?.close();
    }
  }

  /** @param work In rare cases it is rolled back and run again (see `isSpuriousBadTxn`). */
  transaction(work: () => undefined, flush?: () => undefined): void {
    assert(!this.#isWriting, 'transactions cannot be nested');
    this.#isWriting = true;
    let isWritten = false;
    const write = (): undefined => {
      work();
      flush?.();
      isWritten = true;
      // Return nothing, because LMDB would defer the commit if it got a promise.
    };
    try {
      try {
        this.#env.transactionSync(write);
      } catch (error) {
        if (!isWritten || !isSpuriousBadTxn(error)) throw error;
        this.#env.transactionSync(write);
      }
    } catch (error) {
      throw this.#translateError(error);
    } finally {
      this.#isWriting = false;
    }
  }

  /**
   * Streams a copy of the file as of this call, while transactions continue. LMDB never overwrites
   * a page that a reader can see, so a read transaction is held until the copy ends. The copy uses
   * ordinary reads, because reading through the memory map would make the whole file resident.
   *
   * @throws {StorageError} IO. Errors from `write` are passed on.
   */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<void> {
    assert(!this.#isWriting, 'cannot copy the store inside a transaction');
    const { root, lastPageNumber } = this.#env.getStats() as Stats;
    const reader = this.#env.useReadTransaction();
    const source = {
      path: this.#path,
      pageBytes: root.pageSize,
      pages: lastPageNumber + 1,
      damaged: this.#corruptionError,
    };
    const copying = copyFile(source, write)
      .catch((error: unknown) => {
        throw this.#translateError(error);
      })
      .finally(() => reader.done());
    this.#copying = copying;
    return copying;
  }

  /** Closes the store after any copy in progress has ended. */
  async close(): Promise<void> {
    assert(!this.#isWriting, 'cannot close the store inside a transaction');
    // The caller of `copy` handles its error.
    await this.#copying.catch(() => {});
    await this.#env.close();
  }
}

function openEnvironment(path: string, readOnly: boolean): RootDatabase<Buffer, Buffer> {
  // The type declarations of lmdb lack `permissionsMode`, which applies to both files.
  const options = { path, noSubdir: true, noSync: true, readOnly, permissionsMode: 0o600 };
  return open({ ...options, ...BINARY_ENCODING });
}

class LmdbTable implements Table {
  /** Replaced by `LmdbStore.switchTo`. */
  store: LmdbDatabase;
  readonly #isWriting: () => boolean;
  readonly #translateError: TranslateError;

  constructor(store: LmdbDatabase, writing: () => boolean, translateError: TranslateError) {
    this.store = store;
    this.#isWriting = writing;
    this.#translateError = translateError;
  }

  get(key: Uint8Array): Buffer | null {
    const found = this.#call(() => this.store.getBinaryFast(key as Buffer));
    // LMDB returns its scratch buffer with an overridden `length`, or a part of the memory map.
    return found ? Buffer.from(found.buffer, found.byteOffset, found.length) : null;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    // Outside a transaction, LMDB would write asynchronously on another thread.
    assert(this.#isWriting(), 'put requires a transaction');
    this.#call(() => this.store.putSync(key as Buffer, value as Buffer));
  }

  revise(key: ByteSlice, length: number, update: RowUpdate): void {
    updateByCopy(this, key, length, update);
  }

  remove(key: Uint8Array): void {
    assert(this.#isWriting(), 'remove requires a transaction');
    this.#call(() => this.store.removeSync(key as Buffer));
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return this.#range(bounds, (options) => this.store.getRange(options));
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.#range(bounds, (options) => this.store.getKeys(options));
  }

  #call<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  *#range<T>(bounds: RangeBounds, find: (options: RangeOptions) => Iterable<T>): Iterable<T> {
    if (bounds[1]?.length === 0) return;
    try {
      yield* find(toRangeOptions(bounds));
    } catch (error) {
      throw this.#translateError(error);
    }
  }
}

/** LMDB starts a descending scan at the upper bound, and treats an empty key as unbounded. */
function toRangeOptions([from, to, order]: RangeBounds): RangeOptions {
  const low = from ?? EMPTY;
  const high = to ?? EMPTY;
  return order === 'falling'
    ? { reverse: true, start: high, end: low, exclusiveStart: true, inclusiveEnd: true }
    : { start: low, end: high };
}

const EMPTY = new Uint8Array(0);

type Stats = { readonly root: { readonly pageSize: number }; readonly lastPageNumber: number };

type TableStats = Readonly<
  Record<'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>
>;

type TranslateError = (error: unknown) => unknown;

/** Converts LMDB and system errors to StorageErrors. Returns other errors unchanged. */
function translateLmdbError(error: unknown, path: string, onCorruption: () => void): unknown {
  if (error instanceof StorageError || !(error instanceof Error) || !('code' in error))
    return error;
  if (typeof error.code === 'string') return storageError('use', path, error);
  if (isCorruption(error.code as number)) return corruptionError(path, error.message, onCorruption);
  const [name] = Object.entries(constants.errno).find(([, errno]) => errno === error.code) ?? [];
  // LMDB reports a partial write to a full disk as EIO.
  const code = name === 'EIO' && isFull(path) ? 'ENOSPC' : name;
  return storageError('use', path, Object.assign(new Error(error.message), { code }));
}

function isFull(path: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(dirname(path));
    return bavail * bsize < NEARLY_FULL_BYTES;
  } catch {
    // The original error is more useful than this one.
    return false;
  }
}

const NEARLY_FULL_BYTES = 1 << 20;

function corruptionError(path: string, reason: string, onCorruption: () => void): StorageError {
  onCorruption();
  return new StorageError(
    'CORRUPT',
    `the database ${path} is corrupt: ${reason}; restart the node to rebuild it from the log`,
  );
}

/**
 * Detects a bug in lmdb 3.5.9. When a commit saves the free list, `mdb_freelist_save` reads the
 * size of a record before checking that the record exists. If it does not, the size is
 * uninitialized memory, and a zero there aborts a valid transaction.
 */
function isSpuriousBadTxn(error: unknown): boolean {
  if (!(error instanceof Error) || !('code' in error)) return false;
  return error.code === BAD_TXN && error.message.includes('reserved freelist had a data entry');
}

const BAD_TXN = -30_782;

/**
 * Whether an LMDB error code indicates corruption. An intact file never causes errors such as a
 * missing key or an invalid size, so every code counts as corruption except those for resource
 * limits, locks and threads.
 */
function isCorruption(code: number): boolean {
  return code >= LMDB_CODES.first && code <= LMDB_CODES.last && !RESOURCE_CODES.has(code);
}

/** MDB_KEYEXIST to MDB_EMPTY_TXN in lmdb.h. */
const LMDB_CODES = { first: -30_799, last: -30_774 };

/**
 * MDB_MAP_FULL, DBS_FULL, READERS_FULL, TLS_FULL, TXN_FULL, MAP_RESIZED, BAD_RSLOT, LOCK_FAILURE.
 */
const RESOURCE_CODES: ReadonlySet<number> = new Set([
  -30_792, -30_791, -30_790, -30_789, -30_788, -30_785, -30_783, -30_775,
]);
