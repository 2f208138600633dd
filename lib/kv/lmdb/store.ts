import { statfsSync } from 'node:fs';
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

/** Bytes in, bytes out: no encoder of LMDB's stands between. */
const BYTES = { encoding: 'binary', keyEncoding: 'binary' } as const;

/**
 * Tables in one LMDB file, written without sync: what a transaction wrote survives the death of
 * this process at any moment, because the page cache has it, but not the death of the machine,
 * which may leave a file that reads as nonsense (LMDB has no checksums). So it must be a file that
 * can be thrown away; `database.ts` decides when.
 *
 * Pages are written with pwrite and not through a writable map: that would halve the price of a
 * put, but a full disk would then end the process with SIGBUS instead of an error.
 */
export class LmdbStore implements Tables {
  readonly #env: RootDatabase<Buffer, Buffer>;
  readonly #path: string;
  readonly #translateError: TranslateError;
  readonly #corruptionError: (reason: string) => StorageError;
  #writing = false;
  #copying: Promise<void> = Promise.resolve();

  /**
   * @param path of the file, made if it is missing; LMDB puts a lock file beside it.
   * @param onDamage called, before the error is thrown, if the file turns out to be damaged.
   * @param readOnly the file must be there, and stays as it is; the lock file is used all the same.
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
      this.#env = open({ path, noSubdir: true, noSync: true, readOnly, ...BYTES });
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
    assert(!this.#writing, 'cannot open a table inside a transaction');
    try {
      const store = this.#env.openDB<Buffer, Buffer>({ name, ...BYTES });
      // A read-only environment cannot create a table, and returns undefined for a missing one.
      if (!store) throw this.#corruptionError(`table ${name} is missing`);
      return new LmdbTable(store, () => this.#writing, this.#translateError);
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  /** @param work done once more in rare cases, when nothing is left of the first time. */
  transaction(work: () => undefined, flush?: () => undefined): void {
    assert(!this.#writing, 'transactions cannot be nested');
    this.#writing = true;
    let isWritten = false;
    const write = (): undefined => {
      work();
      flush?.();
      isWritten = true;
      // Nothing is returned: LMDB would take a promise as a reason to commit later.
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
      this.#writing = false;
    }
  }

  /**
   * Hands over all that the file holds when this is called, as another file, piece by piece; transactions
   * go on meanwhile. LMDB never writes to a page that a reader may see, so a reader is kept until the end,
   * and only the pages that say which are in use are taken at once. The file is read like any other
   * and not through the map, which would make all of it resident.
   *
   * @throws {StorageError} IO, or what `write` throws.
   */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<void> {
    assert(!this.#writing, 'cannot copy the store inside a transaction');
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

  /** Waits for a copy that is under way. */
  async close(): Promise<void> {
    assert(!this.#writing, 'cannot close the store inside a transaction');
    // how it ends is told to who asked for it
    await this.#copying.catch(() => {});
    await this.#env.close();
  }
}

class LmdbTable implements Table {
  readonly #store: LmdbDatabase;
  readonly #writing: () => boolean;
  readonly #translateError: TranslateError;

  constructor(store: LmdbDatabase, writing: () => boolean, translateError: TranslateError) {
    this.#store = store;
    this.#writing = writing;
    this.#translateError = translateError;
  }

  get(key: Uint8Array): Buffer | null {
    const found = this.#call(() => this.#store.getBinaryFast(key as Buffer));
    // What LMDB hands out is its own scratch under a false length, or a piece of the map.
    return found ? Buffer.from(found.buffer, found.byteOffset, found.length) : null;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    // Outside of a transaction LMDB would write later, in a thread of its own.
    assert(this.#writing(), 'put requires a transaction');
    this.#call(() => this.#store.putSync(key as Buffer, value as Buffer));
  }

  revise(key: ByteSlice, length: number, revision: RowUpdate): void {
    updateByCopy(this, key, length, revision);
  }

  remove(key: Uint8Array): void {
    assert(this.#writing(), 'remove requires a transaction');
    this.#call(() => this.#store.removeSync(key as Buffer));
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return this.#range(bounds, (options) => this.#store.getRange(options));
  }

  keys(...bounds: RangeBounds): Iterable<Buffer> {
    return this.#range(bounds, (options) => this.#store.getKeys(options));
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

/** LMDB starts a falling range at its upper end; and to LMDB no bytes are no bound. */
function toRangeOptions([from, to, order]: RangeBounds): RangeOptions {
  const low = from ?? EMPTY;
  const high = to ?? EMPTY;
  return order === 'falling'
    ? { reverse: true, start: high, end: low, exclusiveStart: true, inclusiveEnd: true }
    : { start: low, end: high };
}

const EMPTY = new Uint8Array(0);

type Stats = { readonly root: { readonly pageSize: number }; readonly lastPageNumber: number };

type TranslateError = (error: unknown) => unknown;

/** What LMDB and the operating system mean; other errors, ours among them, pass as they are. */
function translateLmdbError(error: unknown, path: string, onCorruption: () => void): unknown {
  if (error instanceof StorageError || !(error instanceof Error) || !('code' in error))
    return error;
  if (typeof error.code === 'string') return storageError('use', path, error);
  if (isCorruption(error.code as number)) return corruptionError(path, error.message, onCorruption);
  const [name] = Object.entries(constants.errno).find(([, errno]) => errno === error.code) ?? [];
  // To LMDB a write that the disk has room for in part only is an error of input and output.
  const code = name === 'EIO' && isFull(path) ? 'ENOSPC' : name;
  return storageError('use', path, Object.assign(new Error(error.message), { code }));
}

function isFull(path: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(dirname(path));
    return bavail * bsize < NEARLY_FULL_BYTES;
  } catch {
    // The error that is being explained says more than this one would.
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
 * Saving its list of free pages at a commit, lmdb 3.5.9 looks at the size of a record before it looks
 * whether there is one (`mdb_freelist_save` in its mdb.c). With none, the size is what happens to be
 * in memory; if that is zero, it gives the transaction up as invalid, although nothing is wrong.
 */
function isSpuriousBadTxn(error: unknown): boolean {
  if (!(error instanceof Error) || !('code' in error)) return false;
  return error.code === BAD_TXN && error.message.includes('reserved freelist had a data entry');
}

const BAD_TXN = -30_782;

/**
 * Whatever LMDB itself finds wrong with what it reads: in a file that is whole it misses no key, and
 * no size is invalid. The others are for want of something, or of locks and threads.
 */
function isCorruption(code: number): boolean {
  return code >= LMDB_CODES.first && code <= LMDB_CODES.last && !RESOURCE_CODES.has(code);
}

/** From MDB_KEYEXIST to MDB_EMPTY_TXN of lmdb.h. */
const LMDB_CODES = { first: -30_799, last: -30_774 };

/** MDB_MAP_FULL, DBS_FULL, READERS_FULL, TLS_FULL, TXN_FULL, MAP_RESIZED, BAD_RSLOT, LOCK_FAILURE. */
const RESOURCE_CODES: ReadonlySet<number> = new Set([
  -30_792, -30_791, -30_790, -30_789, -30_788, -30_785, -30_783, -30_775,
]);
