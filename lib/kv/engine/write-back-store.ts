import { setTimeout } from 'node:timers/promises';
import { CHECK_MS } from '../../storage/space/intervals.ts';
import {
  estimateCommit,
  type FreeSpace,
  isNoSpaceError,
  noSpaceError,
} from '../../storage/space/volume.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation, StorageError } from '../../util/errors.ts';
import { JournaledTable } from './journaled-table.ts';
import { Arena } from './memtable.ts';
import { BufferedTable, type OnCommit, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Table, Tables } from './store.ts';

export type WriteBackLimits = {
  /** Buffered writes are written back when they reach this many rows, or `bytes` bytes. */
  readonly rows: number;
  readonly bytes: number;
  /** The size of one memtable of a journaled table, which has a second one during a flush. */
  readonly generationBytes: number;
  /** The most that stays in memory while the disk is full. The default is `generationBytes`. */
  readonly deferredBytes?: number;
  /** Waits before the free space is measured again. By default, it uses a real timer. */
  readonly sleep?: (ms: number) => Promise<unknown>;
};

/**
 * A generation is one memtable of a journaled table. The larger it is, the more writes to a row or
 * a page share one flush. A node sets its size with `db.memtableBytes`.
 */
export const DEFAULT_LIMITS: WriteBackLimits = {
  rows: 1024,
  bytes: 1 << 20,
  generationBytes: 64 << 20,
  deferredBytes: 64 << 20,
};

/** Yields to the event loop between the steps of a long job. */
export type Pause = () => Promise<void>;

/** The number of rows flushed per row written, up to `WriteBackLimits.rows` per transaction. */
const FLUSH_RATIO = 8;
/** A transaction is large if it writes this many times `WriteBackLimits.rows`. */
const LARGE_TRANSACTION_FACTOR = 2;

/** The most that flushing one row adds to the file: its value, its leaf page and a page split. */
const FLUSHED_ROW_BYTES = 20 << 10;

/** The tables below the cache. Their file is reused before it grows, if they can measure it. */
type Backing = Tables & {
  measure?(): { readonly fileBytes: number; readonly usedBytes: number };
  /** Returns how much of the free space one step of a flush may take. By default, it may take all. */
  findStepBytes?(freeBytes: number): number;
  /** Returns whether writing this many rows now may take the space that a copy in progress needs. */
  endangersCopy?(rows: number, freeBytes: number): boolean;
};

/**
 * A write-back cache that combines many transactions into one transaction of the backing store. A
 * row that is written repeatedly costs one write, and so does a page that many rows share. The
 * backing store lags behind, but is always consistent. After a crash, the missing writes are
 * replayed from the Raft log.
 *
 * Each write-back also flushes a limited number of rows of the journaled table. If writes outrun
 * that, the store applies backpressure (`busyUntil`) and catches up in separate tasks.
 *
 * While the disk is too full for a write-back, up to `deferredBytes` of writes stay in memory, so
 * that the node keeps applying entries and serving reads. After that, backpressure lasts until the
 * disk has space. The same applies if a write-back runs out of space, because the backing store rolls
 * it back, and while a copy of the backing store needs the remaining space.
 *
 * A transaction that throws is not rolled back. Instead, the store rejects all further writes and
 * writes nothing back.
 */
export class WriteBackStore implements Tables {
  readonly #backing: Backing;
  readonly #limits: WriteBackLimits;
  readonly #space: FreeSpace | null;
  readonly #pause: Pause | null;
  readonly #tables = new Map<string, BufferedTable | JournaledTable>();
  /** At most one table has a journal. */
  #journaled: JournaledTable | null = null;
  readonly #shared: WriteBackState = {
    inTransaction: false,
    rows: 0,
    bytes: 0,
    cancelledRows: 0,
    arena: new Arena(),
  };
  /** The number of rows to flush, accumulated since the last write-back. */
  #rowsDue = 0;
  /** The latest `flush` callback passed to `transaction`. It runs before the next write-back. */
  #beforeWriteBack: (() => undefined) | null = null;
  #hasFailed = false;
  /** The error with which the backing store failed, if it did. */
  #failure: unknown = null;
  /** The size of the latest write-back if it ran out of space although it seemed to fit, or null. */
  #rejectedBytes: number | null = null;
  #lastError: Error | null = null;
  busyUntil: Promise<unknown> | null = null;
  isCatchingUp = false;
  #isClosed = false;

  /**
   * @param space The disk of the backing store. If omitted, writes are never deferred.
   * @param pause Awaited between the steps of catching up. If omitted, the store never catches up.
   */
  constructor(
    backing: Backing,
    limits = DEFAULT_LIMITS,
    space: FreeSpace | null = null,
    pause: Pause | null = null,
  ) {
    this.#backing = backing;
    this.#limits = limits;
    this.#space = space;
    this.#pause = pause;
  }

  /** The error of the write-back that the store keeps retrying while it holds up writes, or null. */
  get writeError(): Error | null {
    // Without enough free space there is no retry, and the free space explains the wait.
    const isRetrying = this.#hasRunOut && this.#freeBytes >= this.#neededBytes(0);
    return isRetrying && this.#isWaitingForSpace ? this.#lastError : null;
  }

  /** The size of the writes that are held only in memory. */
  get bufferedBytes(): number {
    return this.#shared.bytes;
  }

  /** The size of the journaled rows that have yet to be flushed. */
  get journalBytes(): number {
    return this.#journaled?.journalBytes ?? 0;
  }

  get memtableBytes(): number {
    return this.#journaled?.memtableBytes ?? 0;
  }

  /** Whether rows were removed from the journaled table since the last `flush`. */
  get hasUnflushedDeletes(): boolean {
    return this.#journaled?.hasDeletes ?? false;
  }

  open(name: string, drafts?: DraftMerger): Table {
    if (!this.#tables.has(name)) {
      if (drafts) for (const _ of this.#openJournaled(name, drafts).replay());
      else this.#tables.set(name, new BufferedTable(this.#backing.open(name), this.#shared));
    }
    return this.#tables.get(name) as Table;
  }

  /** Replays the journal of a table in steps, so that a later `open` does not block. */
  async prepare(name: string, drafts: DraftMerger, pause: Pause): Promise<void> {
    for (const _ of this.#openJournaled(name, drafts).replay()) await pause();
    // An earlier release may have left a journal with any number of tombstones.
    await this.#catchUp(pause);
  }

  #openJournaled(name: string, drafts: DraftMerger): JournaledTable {
    assert(this.#journaled === null, 'only one table can have a journal');
    const [backing, journal] = [this.#backing.open(name), this.#backing.open(`${name} journal`)];
    const { generationBytes } = this.#limits;
    this.#journaled = new JournaledTable(backing, journal, this.#shared, drafts, generationBytes);
    this.#tables.set(name, this.#journaled);
    return this.#journaled;
  }

  transaction(work: () => undefined, flush?: () => undefined): void {
    const [limits, before] = [this.#limits, this.#shared.rows];
    this.#write(work);
    this.#beforeWriteBack = flush ?? this.#beforeWriteBack;
    const { rows, bytes, cancelledRows } = this.#shared;
    if (this.#journaled?.isFlushing) this.#rowsDue += (rows - before) * FLUSH_RATIO;
    const isBelowLimits = rows - cancelledRows < limits.rows && bytes < limits.bytes;
    if (isBelowLimits && this.#rowsDue < limits.rows / 2) return;
    // A failed write-back costs as much as a successful one, so the attempts become rarer.
    if (bytes < 2 * (this.#rejectedBytes ?? 0) && !this.#isWaitingForSpace) return;
    const pause = this.busyUntil === null ? this.#pause : null;
    // A large transaction has used up the time of this task, so it is written back in the next one.
    const isDeferred = pause !== null && rows - before >= LARGE_TRANSACTION_FACTOR * limits.rows;
    if (!isDeferred) this.#tryStep(this.#rowsDue);
    if (this.#isWaitingForSpace) this.#applyBackpressure(this.#waitForSpace());
    else if (pause && (isDeferred || this.#isBehind)) this.#applyBackpressure(this.#catchUp(pause));
  }

  /**
   * Flushes the writes so far to the backing table in small steps, and removes them from the
   * journal. New writes may continue between the steps.
   *
   * @throws {StorageError} FULL if the disk has no space for the next step. The store remains usable.
   */
  async flush(pause: Pause): Promise<void> {
    this.#writeBackOrThrow();
    const table = this.#journaled;
    if (table === null) return;
    table.hasDeletes = false;
    for (const end = table.journal.next; table.journal.first < end;) {
      if (!table.isFlushing) table.startFlush();
      // A step is about a millisecond of LMDB work on a large database.
      this.#requireSpace(1);
      this.#writeBack(this.#affordableRows(Math.ceil(this.#limits.rows / 2)) || 1);
      await pause();
      if (this.#isClosed) throw new InvariantViolation('the database was closed during a flush');
    }
  }

  /**
   * Flushes, and calls `onReady` when the backing store holds exactly the current state. The writes that
   * arrive during the flush remain in the journal.
   *
   * @throws {StorageError} FULL, like `flush`.
   */
  async checkpoint<T>(onReady: () => T, pause: Pause): Promise<T> {
    await this.flush(pause);
    this.#writeBackOrThrow();
    return onReady();
  }

  /** Stops using the backing store without writing anything back. The caller closes that store. */
  abandon(): void {
    this.#isClosed = true;
  }

  async close(): Promise<void> {
    const wasOpen = !this.#isClosed;
    this.#isClosed = true;
    try {
      // Writes that do not fit on the disk are replayed from the log at the next start.
      if (wasOpen && !this.#hasFailed && this.#fits(0)) this.#tryWriteBack(0);
    } finally {
      await this.#backing.close();
    }
  }

  get #isBehind(): boolean {
    const table = this.#journaled;
    return table !== null && (table.tombstoneCount > this.#limits.rows || table.isFlushBehind);
  }

  get #hasRunOut(): boolean {
    return this.#rejectedBytes !== null;
  }

  get #isWaitingForSpace(): boolean {
    const { generationBytes, deferredBytes = generationBytes } = this.#limits;
    if (this.#shared.bytes < deferredBytes) return false;
    return this.#hasRunOut || !this.#fits(0) || this.#endangersCopy;
  }

  get #endangersCopy(): boolean {
    return this.#backing.endangersCopy?.(this.#shared.rows, this.#freeBytes) ?? false;
  }

  async #waitForSpace(): Promise<void> {
    const { sleep = setTimeout } = this.#limits;
    while (this.#isWaitingForSpace) {
      await sleep(CHECK_MS.busy);
      if (this.#isClosed) return;
      this.#tryStep(0);
    }
  }

  async #catchUp(pause: Pause): Promise<void> {
    this.isCatchingUp = true;
    try {
      do await pause();
      while (!this.#isClosed && this.#tryStep(this.#limits.rows) && this.#isBehind);
    } finally {
      this.isCatchingUp = false;
    }
    await pause();
  }

  /** Sets `busyUntil` until `job` has ended. If a write-back fails, the next write reports that. */
  #applyBackpressure(job: Promise<unknown>): void {
    const ended = Promise.allSettled([this.busyUntil, job]).then(() => {
      if (this.busyUntil === ended) this.busyUntil = null;
    });
    this.busyUntil = ended;
  }

  /**
   * Writes back, and flushes the tombstones and `rows` further rows, as far as the limit of one step
   * and the free space allow. Returns whether there was space to flush any.
   */
  #tryStep(rows: number): boolean {
    // The free pages were not enough, so only free space justifies another attempt.
    if (this.#hasRunOut ? this.#freeBytes < this.#neededBytes(0) : !this.#fits(0)) return false;
    if (this.#endangersCopy) return false;
    const wanted = Math.min(this.#limits.rows, rows + (this.#journaled?.tombstoneCount ?? 0));
    const affordable = this.#affordableRows(wanted);
    return this.#tryWriteBack(affordable) && affordable > 0;
  }

  /** Returns false if the disk is full. The writes then stay in memory. */
  #tryWriteBack(flushRows: number): boolean {
    try {
      this.#writeBack(flushRows);
      return true;
    } catch (error) {
      if (!isNoSpaceError(error) || this.#failure !== null) throw error;
      return false;
    }
  }

  get #freeBytes(): number {
    return this.#space?.freeBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the disk space for a write-back that also flushes this many rows. */
  #neededBytes(flushRows: number): number {
    return estimateCommit(this.#shared.bytes) + flushRows * FLUSHED_ROW_BYTES;
  }

  /** Returns the space that such a write-back lacks, in the free space and the file's free pages. */
  #missingBytes(flushRows: number): number {
    const missing = this.#neededBytes(flushRows) - this.#freeBytes;
    // Measuring the file takes time, so it is avoided while the disk has space.
    const file = missing > 0 ? this.#backing.measure?.() : undefined;
    return Math.max(0, missing - (file ? file.fileBytes - file.usedBytes : 0));
  }

  #fits(flushRows: number): boolean {
    return this.#missingBytes(flushRows) === 0;
  }

  /** Returns how many of `rows` there is space to flush in one step. */
  #affordableRows(rows: number): number {
    const fitting = Math.max(0, rows - Math.ceil(this.#missingBytes(rows) / FLUSHED_ROW_BYTES));
    if (fitting === 0 || !this.#backing.findStepBytes) return fitting;
    return Math.min(
      fitting,
      Math.floor(this.#backing.findStepBytes(this.#freeBytes) / FLUSHED_ROW_BYTES),
    );
  }

  #requireSpace(flushRows: number): void {
    if (this.#space === null || this.#fits(flushRows)) return;
    this.#recountBufferedBytes();
    if (!this.#fits(flushRows)) throw noSpaceError('flush the database', this.#space);
  }

  /**
   * Stops counting the buffered rows that were since overwritten or removed. Otherwise, deletes could
   * never make a deferred write-back fit.
   */
  #recountBufferedBytes(): void {
    if (this.#beforeWriteBack) this.#write(this.#beforeWriteBack);
    this.#shared.bytes = 0;
    for (const table of this.#tables.values()) this.#shared.bytes += table.pendingBytes;
  }

  #writeBackOrThrow(): void {
    this.#requireSpace(0);
    this.#writeBack(0);
  }

  /** Runs one transaction of the backing store. After an error other than FULL, it runs no more. */
  #writeBack(flushRows: number): void {
    if (this.#failure !== null) throw this.#failure;
    assert(!this.#hasFailed, 'cannot write back after a failed transaction');
    if (this.#beforeWriteBack) this.#write(this.#beforeWriteBack);
    this.#beforeWriteBack = null;
    this.#rowsDue = 0;
    const table = this.#journaled;
    const hasRowsToFlush = table !== null && (table.isFlushing || table.tombstoneCount > 0);
    if (this.#shared.rows === 0 && !(flushRows > 0 && hasRowsToFlush)) return;
    let callbacks: readonly OnCommit[] = [];
    this.#hasFailed = true;
    try {
      this.#backing.transaction(() => {
        callbacks = [...this.#tables.values()].map((each) => each.write(flushRows));
      });
    } catch (error) {
      this.#lastError = error as Error;
      // Only the callbacks change the tables in memory, so the same writes can be tried again.
      this.#hasFailed = this.#space === null || !isNoSpaceError(error);
      if (this.#hasFailed) this.#failure = error;
      else this.#rejectedBytes = this.#shared.bytes;
      throw error;
    }
    this.#hasFailed = false;
    this.#rejectedBytes = null;
    for (const onCommit of callbacks) onCommit();
    this.#shared.rows = 0;
    this.#shared.cancelledRows = 0;
    this.#shared.bytes = 0;
  }

  #write(work: () => undefined): void {
    assert(!this.#shared.inTransaction, 'transactions cannot be nested');
    // The write-back may have failed in another task, so the cause is reported again.
    if (this.#failure instanceof StorageError) throw this.#failure;
    assert(!this.#hasFailed, 'cannot write after a failed transaction');
    this.#hasFailed = true;
    this.#shared.inTransaction = true;
    try {
      work();
      this.#hasFailed = false;
    } catch (error) {
      if (error instanceof StorageError) this.#failure = error;
      throw error;
    } finally {
      this.#shared.inTransaction = false;
    }
  }
}
