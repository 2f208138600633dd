import { statfsSync } from 'node:fs';
import { constants } from 'node:os';
import { dirname } from 'node:path';
import { type Database, open, type RangeOptions, type RootDatabase } from 'lmdb';
import { storageError } from '../../storage/fs/node-disk.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { Span } from '../engine/byte-slice.ts';
import {
  type Bounds,
  type Revision,
  type Row,
  reviseApart,
  type Table,
  type Tables,
} from '../engine/store.ts';
import { copyFile } from './compacting-copy.ts';
import { faultOfHeader, fillUp, isShorter } from './file-checks.ts';

type Store = Database<Buffer, Buffer>;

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
export class LmdbTables implements Tables {
  readonly #env: RootDatabase<Buffer, Buffer>;
  readonly #path: string;
  readonly #explain: Explain;
  readonly #damaged: (what: string) => StorageError;
  #writing = false;
  #copying: Promise<void> = Promise.resolve();

  /**
   * @param path of the file, made if it is missing; LMDB puts a lock file beside it.
   * @param onDamage called, before the error is thrown, if the file turns out to be damaged.
   * @param readOnly the file must be there, and stays as it is; the lock file is used all the same.
   * @throws {StorageError} if the file cannot be opened as an LMDB file.
   */
  constructor(path: string, onDamage: () => void, readOnly = false) {
    const explain = (fault: unknown): unknown => explainFault(fault, path, onDamage);
    this.#path = path;
    this.#explain = explain;
    this.#damaged = (what) => damaged(path, what, onDamage);
    try {
      const fault = faultOfHeader(path);
      if (fault !== null) throw damaged(path, fault, onDamage);
      this.#env = open({ path, noSubdir: true, noSync: true, readOnly, ...BYTES });
      const { root, lastPageNumber } = this.#env.getStats() as Stats;
      const bytes = (lastPageNumber + 1) * root.pageSize;
      if (!readOnly) fillUp(path, bytes);
      else if (isShorter(path, bytes))
        throw damaged(path, 'pages are missing at its end', onDamage);
    } catch (fault) {
      throw explain(fault);
    }
  }

  open(name: string): Table {
    assert(!this.#writing, 'a table is opened outside of transactions');
    try {
      const store = this.#env.openDB<Buffer, Buffer>({ name, ...BYTES });
      // A read-only environment cannot create a table, and returns undefined for a missing one.
      if (!store) throw this.#damaged(`table ${name} is missing`);
      return new LmdbTable(store, () => this.#writing, this.#explain);
    } catch (fault) {
      throw this.#explain(fault);
    }
  }

  /** @param work done once more in rare cases, when nothing is left of the first time. */
  transaction(work: () => undefined, settle?: () => undefined): void {
    assert(!this.#writing, 'transactions do not nest');
    this.#writing = true;
    let isWritten = false;
    const write = (): undefined => {
      work();
      settle?.();
      isWritten = true;
      // Nothing is returned: LMDB would take a promise as a reason to commit later.
    };
    try {
      try {
        this.#env.transactionSync(write);
      } catch (fault) {
        if (!isWritten || !isFalseAlarm(fault)) throw fault;
        this.#env.transactionSync(write);
      }
    } catch (fault) {
      throw this.#explain(fault);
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
    assert(!this.#writing, 'the tables are copied outside of transactions');
    const { root, lastPageNumber } = this.#env.getStats() as Stats;
    const reader = this.#env.useReadTransaction();
    const source = {
      path: this.#path,
      pageBytes: root.pageSize,
      pages: lastPageNumber + 1,
      damaged: this.#damaged,
    };
    const copying = copyFile(source, write)
      .catch((fault: unknown) => {
        throw this.#explain(fault);
      })
      .finally(() => reader.done());
    this.#copying = copying;
    return copying;
  }

  /** Waits for a copy that is under way. */
  async close(): Promise<void> {
    assert(!this.#writing, 'the tables are closed outside of transactions');
    // how it ends is told to who asked for it
    await this.#copying.catch(() => {});
    await this.#env.close();
  }
}

class LmdbTable implements Table {
  readonly #store: Store;
  readonly #writing: () => boolean;
  readonly #explain: Explain;

  constructor(store: Store, writing: () => boolean, explain: Explain) {
    this.#store = store;
    this.#writing = writing;
    this.#explain = explain;
  }

  get(key: Uint8Array): Buffer | null {
    const found = this.#ask(() => this.#store.getBinaryFast(key as Buffer));
    // What LMDB hands out is its own scratch under a false length, or a piece of the map.
    return found ? Buffer.from(found.buffer, found.byteOffset, found.length) : null;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    // Outside of a transaction LMDB would write later, in a thread of its own.
    assert(this.#writing(), 'a put needs a transaction');
    this.#ask(() => this.#store.putSync(key as Buffer, value as Buffer));
  }

  revise(key: Span, length: number, revision: Revision): void {
    reviseApart(this, key, length, revision);
  }

  remove(key: Uint8Array): void {
    assert(this.#writing(), 'a remove needs a transaction');
    this.#ask(() => this.#store.removeSync(key as Buffer));
  }

  rows(...bounds: Bounds): Iterable<Row> {
    return this.#range(bounds, (options) => this.#store.getRange(options));
  }

  keys(...bounds: Bounds): Iterable<Buffer> {
    return this.#range(bounds, (options) => this.#store.getKeys(options));
  }

  #ask<T>(work: () => T): T {
    try {
      return work();
    } catch (fault) {
      throw this.#explain(fault);
    }
  }

  *#range<T>(bounds: Bounds, find: (options: RangeOptions) => Iterable<T>): Iterable<T> {
    if (bounds[1]?.length === 0) return;
    try {
      yield* find(optionsOf(bounds));
    } catch (fault) {
      throw this.#explain(fault);
    }
  }
}

/** LMDB starts a falling range at its upper end; and to LMDB no bytes are no bound. */
function optionsOf([from, to, order]: Bounds): RangeOptions {
  const low = from ?? NOTHING;
  const high = to ?? NOTHING;
  return order === 'falling'
    ? { reverse: true, start: high, end: low, exclusiveStart: true, inclusiveEnd: true }
    : { start: low, end: high };
}

const NOTHING = new Uint8Array(0);

type Stats = { readonly root: { readonly pageSize: number }; readonly lastPageNumber: number };

type Explain = (fault: unknown) => unknown;

/** What LMDB and the operating system mean; other errors, ours among them, pass as they are. */
function explainFault(fault: unknown, path: string, onDamage: () => void): unknown {
  if (fault instanceof StorageError || !(fault instanceof Error) || !('code' in fault))
    return fault;
  if (typeof fault.code === 'string') return storageError('use', path, fault);
  if (isDamage(fault.code as number)) return damaged(path, fault.message, onDamage);
  const [name] = Object.entries(constants.errno).find(([, errno]) => errno === fault.code) ?? [];
  // To LMDB a write that the disk has room for in part only is an error of input and output.
  const code = name === 'EIO' && isFull(path) ? 'ENOSPC' : name;
  return storageError('use', path, Object.assign(new Error(fault.message), { code }));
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

function damaged(path: string, what: string, onDamage: () => void): StorageError {
  onDamage();
  return new StorageError(
    'CORRUPT',
    `the database ${path} is damaged: ${what}; start the node again, which will rebuild it from the log`,
  );
}

/**
 * Saving its list of free pages at a commit, lmdb 3.5.9 looks at the size of a record before it looks
 * whether there is one (`mdb_freelist_save` in its mdb.c). With none, the size is what happens to be
 * in memory; if that is zero, it gives the transaction up as invalid, although nothing is wrong.
 */
function isFalseAlarm(fault: unknown): boolean {
  if (!(fault instanceof Error) || !('code' in fault)) return false;
  return fault.code === BAD_TXN && fault.message.includes('reserved freelist had a data entry');
}

const BAD_TXN = -30_782;

/**
 * Whatever LMDB itself finds wrong with what it reads: in a file that is whole it misses no key, and
 * no size is invalid. The others are for want of something, or of locks and threads.
 */
function isDamage(code: number): boolean {
  return code >= OWN_CODES.first && code <= OWN_CODES.last && !WANT.has(code);
}

/** From MDB_KEYEXIST to MDB_EMPTY_TXN of lmdb.h. */
const OWN_CODES = { first: -30_799, last: -30_774 };

/** MDB_MAP_FULL, DBS_FULL, READERS_FULL, TLS_FULL, TXN_FULL, MAP_RESIZED, BAD_RSLOT, LOCK_FAILURE. */
const WANT: ReadonlySet<number> = new Set([
  -30_792, -30_791, -30_790, -30_789, -30_788, -30_785, -30_783, -30_775,
]);
