import { renameSync, statSync } from 'node:fs';
import type { RootDatabase } from 'lmdb';
import type { FreeSpace } from '../../storage/space/volume.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation, type StorageError } from '../../util/errors.ts';
import type { Row, Tables } from '../engine/store.ts';
import { loadLmdb } from './addon.ts';
import { CommitCheck } from './commit-check.ts';
import { copyFile } from './compacting-copy.ts';
import { CopyRoom } from './copy-room.ts';
import { corruptionError, isSpuriousBadTxn, translateLmdbError } from './errors.ts';
import { extendFile, findHeaderError } from './file-checks.ts';
import { FILL_MIN, type FillPlan, PageFill } from './page-fill.ts';
import type { PageSource } from './page-reader.ts';
import { repackFile, type WriteAt } from './repacking-copy.ts';
import { headsName, parseTableName, storedName } from './row-checksum.ts';
import { type LmdbDatabase, LmdbTable, RowReader, type TableDatabases } from './table.ts';

const { open } = loadLmdb();

/** Disables LMDB's encoders, so that keys and values are raw bytes. */
const BINARY_ENCODING = { encoding: 'binary', keyEncoding: 'binary' } as const;

/** Each table takes two named databases, and a third while it is converted. */
const MAX_DATABASES = 32;

/**
 * The most runs of free pages that LMDB keeps in memory. Every commit checks that list in quadratic
 * time, which takes 100 ms at the default limit after many deletes. Pages beyond the limit may stay
 * unused until the file is defragmented.
 */
const FREE_LIST_LIMITS = { maxFreeSpaceToLoad: 3000, maxFreeSpaceToRetain: 3000 };

/**
 * A file can double, and grow by this much, before LMDB maps it again. LMDB keeps the earlier maps,
 * and a page counts as resident memory once for each map through which it was read.
 */
const MAP_GROWTH_BYTES = 1 << 30;

/** The limits of one step of the conversion of an older file. */
const CONVERSION_STEP = { rows: 1024, bytes: 256 << 10 };

/** Receives a write. `value` is null for a removal. The buffers are valid only during the call. */
export type WriteObserver = (table: string, key: Uint8Array, value: Uint8Array | null) => void;

type FileSize = {
  readonly fileBytes: number;
  readonly usedBytes: number;
  /** The part of `usedBytes` that each table takes. */
  readonly tables: ReadonlyMap<string, number>;
  /** The part of `usedBytes` that deletes have left unused within pages, and that `repack` frees. */
  readonly sparseBytes: number;
  readonly plans: ReadonlyMap<string, FillPlan>;
};

export type StoreOptions = {
  /** The disk of the file. If omitted, commits are attempted without checking for space. */
  readonly volume?: FreeSpace | undefined;
  /**
   * Returns the space that the rows of a table took before the file was opened (see `verifyAndMeasure`), or
   * null if its fill factor need not be tracked. Tracking costs a lookup for each write.
   */
  readonly rowBytesOf?: (table: string) => number | null;
};

/**
 * Stores tables in one LMDB file, without syncing. A committed transaction survives a process
 * crash, because it is in the page cache. A host crash can leave the file corrupt, or with intact
 * pages from different transactions. The file must therefore be disposable; `openDatabase` decides
 * when to discard it.
 *
 * Pages are written with pwrite. A writable memory map would halve the cost of a put, but a full
 * disk would then kill the process with SIGBUS instead of returning an error.
 */
export class LmdbStore implements Tables {
  #env: RootDatabase<Buffer, Buffer>;
  readonly #tables = new Map<string, LmdbTable>();
  readonly #fills = new Map<string, PageFill>();
  readonly #path: string;
  readonly #options: StoreOptions;
  readonly #commitCheck: CommitCheck;
  readonly #copyRoom = new CopyRoom();
  readonly #translateError: (error: unknown) => unknown;
  readonly #corruptionError: (reason: string) => StorageError;
  #isWriting = false;
  #isClosing = false;
  /** Reading it takes about a millisecond, and a light load changes the file only every few seconds. */
  #size: FileSize | null = null;
  #copying: Promise<unknown> = Promise.resolve();
  /** It is removed if a transaction fails, because it has seen writes that were rolled back. */
  observer: WriteObserver | null = null;

  /**
   * @param path The file, which is created if it is missing. LMDB puts a lock file next to it.
   * @param onCorruption Called before the error is thrown if the file is found to be corrupt.
   * @throws {StorageError} if the file cannot be opened as an LMDB file.
   */
  constructor(path: string, onCorruption: (reason: string) => void, options: StoreOptions = {}) {
    this.#path = path;
    this.#options = options;
    this.#commitCheck = new CommitCheck(path, options.volume);
    this.#translateError = (error) => translateLmdbError(error, path, onCorruption);
    this.#corruptionError = (reason) => corruptionError(path, reason, onCorruption);
    try {
      const error = findHeaderError(path);
      if (error !== null) throw this.#corruptionError(error);
      // The type declarations of lmdb lack `permissionsMode`, which applies to both files.
      const files = { path, noSubdir: true, noSync: true, permissionsMode: 0o600 };
      this.#env = open({
        ...files,
        mapSize: MAP_GROWTH_BYTES + 2 * (statSync(path, { throwIfNoEntry: false })?.size ?? 0),
        maxDbs: MAX_DATABASES,
        ...FREE_LIST_LIMITS,
        ...BINARY_ENCODING,
      });
      const { root, lastPageNumber } = this.#env.getStats() as Stats;
      extendFile(path, (lastPageNumber + 1) * root.pageSize);
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  open(name: string): LmdbTable {
    assert(!this.#isWriting, 'cannot open a table inside a transaction');
    const opened = this.#tables.get(name);
    if (opened) return opened;
    const databases = this.#openDatabases(name);
    const rowBytes = this.#options.rowBytesOf?.(name) ?? null;
    if (rowBytes !== null) {
      const stats = databases.rows.getStats() as TableStats;
      this.#fills.set(name, new PageFill(rowBytes, stats, stats.pageSize));
    }
    const table = new LmdbTable(databases, {
      fill: this.#fills.get(name) ?? null,
      isWriting: () => this.#isWriting,
      translateError: this.#translateError,
      damaged: (reason) => this.#corruptionError(`table ${name} has ${reason}`),
      beforeWrite: (key, value) => {
        // Outside a transaction, LMDB would write asynchronously on another thread.
        assert(this.#isWriting, 'a write requires a transaction');
        this.#commitCheck.onWrite(key, value);
        this.observer?.(name, key, value);
      },
    });
    this.#tables.set(name, table);
    this.#size = null;
    return table;
  }

  #openDatabases(name: string): TableDatabases {
    const rows = this.#openDatabase(storedName(name));
    const heads = this.#openDatabase(storedName(headsName(name)));
    const hasHeads = (heads.getStats() as TableStats).entryCount > 0;
    return { rows, reader: new RowReader(rows), heads, hasHeads };
  }

  #openDatabase(name: string): LmdbDatabase {
    try {
      return this.#env.openDB<Buffer, Buffer>({ name, ...BINARY_ENCODING });
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  /**
   * Converts the tables that were stored without checksums, and yields before each step. The rows
   * move to a new table, which reuses the pages of the old one. No table may be in use yet.
   */
  *addChecksums(): Iterable<undefined> {
    for (const stored of [...this.#env.getKeys()]) {
      const parsed = parseTableName(stored);
      if (parsed === null || parsed.hasChecksums) continue;
      yield;
      const [old, table] = [this.#openDatabase(parsed.name), this.open(parsed.name)];
      for (let rows = readFirstRows(old); rows.length > 0; rows = readFirstRows(old)) {
        this.transaction(() => {
          for (const { key } of rows) old.removeSync(key);
          for (const { key, value } of rows) table.put(key, value);
        });
        yield;
      }
      this.transaction(() => void old.dropSync());
    }
  }

  /** Returns the size of the file, and of the pages that the open tables use. */
  measure(): FileSize {
    this.#size ??= this.#readSize();
    return this.#size;
  }

  #readSize(): FileSize {
    try {
      const { root, lastPageNumber } = this.#env.getStats() as Stats;
      const tables = new Map<string, number>();
      const plans = new Map<string, FillPlan>();
      let [usedBytes, sparseBytes] = [0, 0];
      for (const [name, { databases }] of this.#tables) {
        const rows = databases.rows.getStats() as TableStats;
        const pages = countPages(rows) + countPages(databases.heads.getStats() as TableStats);
        const plan = this.#fills.get(name)?.update(rows);
        if (plan) plans.set(name, plan);
        sparseBytes += (plan?.gain ?? 0) * root.pageSize;
        tables.set(name, pages * root.pageSize);
        usedBytes += pages * root.pageSize;
      }
      // A file that was rebuilt in place extends beyond its last page.
      const size = statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0;
      const fileBytes = Math.max(size, (lastPageNumber + 1) * root.pageSize);
      this.#copyRoom.usedBytes = usedBytes;
      return { fileBytes, usedBytes, tables, sparseBytes, plans };
    } catch (error) {
      throw this.#translateError(error);
    }
  }

  /**
   * Atomically replaces the file with that of `other`, which must hold the same rows. The open
   * tables remain valid. No copy may be in progress. `other` is left with the old file, and the
   * caller must close it.
   */
  switchTo(other: LmdbStore): void {
    assert(!this.#isWriting, 'cannot replace the file inside a transaction');
    const opened = [...this.#tables].map(([name, table]) => {
      return { table, databases: other.open(name).databases };
    });
    try {
      // LMDB identifies an open file by its lock file, so the two must keep matching names.
      renameSync(`${other.#path}-lock`, `${this.#path}-lock`);
      renameSync(other.#path, this.#path);
    } catch (error) {
      throw this.#translateError(error);
    }
    for (const { table, databases } of opened) table.databases = databases;
    [this.#env, other.#env] = [other.#env, this.#env];
    [this.#size, other.#size] = [null, null];
  }

  /** @param work In rare cases it is rolled back and run again (see `isSpuriousBadTxn`). */
  transaction(work: () => undefined, flush?: () => undefined): void {
    assert(!this.#isWriting, 'transactions cannot be nested');
    this.#isWriting = true;
    let isWritten = false;
    const counts = [...this.#fills.values()].map((fill) => ({ fill, rowBytes: fill.rowBytes }));
    const rollBackCounts = (): void => {
      for (const { fill, rowBytes } of counts) fill.rowBytes = rowBytes;
    };
    const write = (): undefined => {
      this.#commitCheck.onBegin();
      work();
      flush?.();
      this.#commitCheck.requireSpace();
      isWritten = true;
      // Return nothing, because LMDB would defer the commit if it got a promise.
    };
    try {
      try {
        this.#env.transactionSync(write);
      } catch (error) {
        if (!isWritten || !isSpuriousBadTxn(error)) throw error;
        rollBackCounts();
        this.#env.transactionSync(write);
      }
    } catch (error) {
      this.#commitCheck.onFailure(error);
      rollBackCounts();
      this.observer = null;
      throw this.#translateError(error);
    } finally {
      this.#isWriting = false;
      this.#size = null;
    }
  }

  /**
   * Streams a copy of the file as of this call, while transactions continue. LMDB never overwrites
   * a page that a reader can see, so a read transaction is held until the copy ends. The copy uses
   * ordinary reads, because reading through the memory map would make the whole file resident.
   *
   * @throws {StorageError} IO, or CORRUPT if the file is damaged. Errors from `write` are passed on.
   */
  copy(write: (bytes: Uint8Array) => Promise<void>): Promise<void> {
    const counted: typeof write = (bytes) => {
      this.#copyRoom.onCopied(bytes.length);
      return write(bytes);
    };
    return this.#readFile((source) => copyFile(source, counted));
  }

  /** Like `copy`, but also merges the pages that deletes have left sparse (see `repackFile`). */
  async repack(write: WriteAt, throwIfAborted?: () => void): Promise<void> {
    const { plans } = this.measure();
    const fillOf = (table: string): number => plans.get(table)?.fill ?? FILL_MIN;
    const counted: WriteAt = (position, bytes) => {
      this.#copyRoom.onCopied(bytes.length);
      return write(position, bytes);
    };
    const leaves = await this.#readFile((it) => repackFile(it, counted, fillOf), throwIfAborted);
    for (const [name, plan] of plans) this.#fills.get(name)?.onCopied(plan, leaves.get(name) ?? 0);
  }

  findStepBytes(freeBytes: number): number {
    return this.#copyRoom.findStepBytes(freeBytes);
  }

  endangersCopy(rows: number, freeBytes: number): boolean {
    // A defragmentation observes the writes until its copy has replaced the file.
    const isCopying = this.#copyRoom.isCopying || this.observer !== null;
    return isCopying && !this.#copyRoom.fitsRows(rows, freeBytes);
  }

  #readFile<T>(read: (source: PageSource) => Promise<T>, throwIfAborted?: () => void): Promise<T> {
    assert(!this.#isWriting, 'cannot copy the store inside a transaction');
    const reader = this.#env.useReadTransaction();
    const source = {
      path: this.#path,
      damaged: this.#corruptionError,
      throwIfAborted: (): void => {
        if (this.#isClosing) throw new InvariantViolation('the database was closed during a copy');
        throwIfAborted?.();
      },
    };
    this.#copyRoom.onCopyStart();
    const copying = read(source)
      .finally(() => this.#copyRoom.onCopyEnd())
      .catch((error: unknown) => {
        throw this.#translateError(error);
      })
      .finally(() => reader.done());
    this.#copying = copying;
    return copying;
  }

  /** Aborts any copy in progress, and closes the store. */
  async close(): Promise<void> {
    assert(!this.#isWriting, 'cannot close the store inside a transaction');
    this.#isClosing = true;
    // The caller of `copy` handles its error.
    await this.#copying.catch(() => {});
    await this.#env.close();
  }
}

function readFirstRows(database: LmdbDatabase): readonly Row[] {
  const rows: Row[] = [];
  let bytes = 0;
  for (const row of database.getRange({ start: Buffer.alloc(0), limit: CONVERSION_STEP.rows })) {
    rows.push(row);
    bytes += row.value.length;
    if (bytes >= CONVERSION_STEP.bytes) break;
  }
  return rows;
}

function countPages(stats: TableStats): number {
  return stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
}

type Stats = { readonly root: { readonly pageSize: number }; readonly lastPageNumber: number };

type TableStats = Readonly<
  Record<
    'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages' | 'entryCount' | 'pageSize',
    number
  >
>;
