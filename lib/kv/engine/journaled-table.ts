import { NO_ROW } from './hash-index.ts';
import { Journal, REMOVED, WRITTEN_THROUGH } from './journal.ts';
import { checkKeyLength, Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { DraftMerger, Row, Table } from './store.ts';

/**
 * LMDB stores values of at least this size on their own pages, so journaling them would only write
 * them twice.
 */
const LARGE_VALUE_BYTES = 8192;
/** A memtable that is fuller than this is replaced when it is flushed. */
const RETAINED_FILL_MAX = 3 / 4;
/** Deleted rows may take this share of the size limit, or as much as the other rows if more. */
const GARBAGE_FILL_MAX = 1 / 32;
/** How far the new journal may fill ahead of the progress of a flush. */
const FLUSH_LAG_MAX = 1 / 4;
/** The number of rows that one step of the replay handles. */
const REPLAY_STEP_ROWS = 1024;

/** A position in the journal: the number of a batch, and `Journal.totalBytes` before that batch. */
type JournalPosition = { readonly batch: number; readonly bytes: number };

/**
 * A write buffer for a large table with random writes. Writing straight to LMDB would dirty one
 * page per row, so every write goes to an append-only journal, which is stored with each
 * transaction of the backing store. Until the row reaches the backing table, it is in one of three
 * kinds of memtable:
 *
 * - Small values stay until the memtable or the journal is full, or until a checkpoint. They are
 *   then flushed in key order, a few per transaction.
 * - Large values are written with the next transaction.
 * - Tombstones are flushed as soon as possible, because every scan has to pass them. A key that the
 *   backing table does not have needs none.
 */
export class JournaledTable extends OverlayTable {
  readonly journal: Journal;
  readonly #drafts: DraftMerger;
  readonly #maxBytes: number;
  #current: Memtable;
  readonly #largeValues: Memtable;
  readonly #tombstones: Memtable;
  protected layers: readonly [Memtable, ...Memtable[]];
  /** The flush of `#current`, or of the memtable that it has replaced. */
  #flush: MemtableFlush | null = null;
  /** The end of the journal when the latest flush started, and when the latest complete one did. */
  #flushStart: JournalPosition = { batch: 1, bytes: 0 };
  #flushed: JournalPosition = this.#flushStart;
  /** Whether a row was removed since this was last reset. */
  hasDeletes = false;

  /** @param maxBytes The size limit of one memtable, and of its part of the journal. */
  constructor(
    backing: Table,
    journal: Table,
    shared: WriteBackState,
    drafts: DraftMerger,
    maxBytes: number,
  ) {
    super(backing, shared, drafts);
    this.journal = new Journal(journal, shared.arena);
    this.#drafts = drafts;
    this.#maxBytes = maxBytes;
    this.#current = new Memtable(shared.arena, drafts);
    this.#largeValues = new Memtable(shared.arena);
    this.#tombstones = new Memtable(shared.arena);
    this.layers = this.#listLayers();
  }

  /** Rebuilds the memtables from the journal, and yields between steps. It must run first. */
  *replay(): Iterable<undefined> {
    let rows = 0;
    for (const { key, value } of this.journal.replay()) {
      if (value === REMOVED) this.#removeRow(key, true);
      else if (value === WRITTEN_THROUGH) this.#evict(key, null);
      else {
        this.#evict(key, this.#current);
        this.#current.write(key, value);
      }
      rows += 1;
      if (rows % REPLAY_STEP_ROWS === 0) yield;
    }
    this.#flushed = { batch: this.journal.first, bytes: 0 };
    // A replayed draft may be in the backing table already. Updating it in place would count its
    // earlier writes twice, so new writes go to a new memtable.
    if (rows > 0) this.#startFlush(false);
  }

  protected selectLayer(key: Uint8Array, length: number): Memtable {
    const layer = length < LARGE_VALUE_BYTES ? this.#current : this.#largeValues;
    this.#evict(key, layer);
    return layer;
  }

  protected override onWrite(layer: Memtable, row: number): void {
    if (layer === this.#current) this.journal.add(layer, row);
    else this.journal.addMarker(layer.keyOf(row), WRITTEN_THROUGH);
  }

  remove(key: Uint8Array): void {
    checkKeyLength(key.length);
    this.countWrite(key.length);
    this.#removeRow(key, false);
    this.journal.addMarker(key, REMOVED);
  }

  #removeRow(key: Uint8Array, isReplayed: boolean): void {
    this.hasDeletes = true;
    // Callers remove keys that exist, so only an unflushed one may be missing from the backing table.
    const isKnownToBeStored = !this.#evict(key, null) && !isReplayed;
    if (isKnownToBeStored || this.backing.peek(key) !== null) this.#tombstones.write(key, null);
  }

  /** Removes a key from the memtables other than `kept`. Returns whether it was unflushed. */
  #evict(key: Uint8Array, kept: Memtable | null): boolean {
    for (const layer of this.layers) {
      const row = layer === kept ? NO_ROW : layer.find(key);
      if (row === NO_ROW) continue;
      layer.delete(row);
      return !layer.isFlushed(row);
    }
    return false;
  }

  /** The size of the journaled rows that have yet to be flushed. */
  get journalBytes(): number {
    return this.journal.totalBytes - this.#flushed.bytes;
  }

  /** The size of the keys and values in the memtables. */
  get memtableBytes(): number {
    return this.layers.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The size of the rows that the next `write` will store, apart from those that it flushes. */
  get pendingBytes(): number {
    return this.journal.pendingBytes + this.#largeValues.bytes;
  }

  get tombstoneCount(): number {
    return this.#tombstones.size;
  }

  /** Whether a memtable is being flushed, or its part of the journal is being removed. */
  get isFlushing(): boolean {
    return this.#flush !== null || this.journal.first < this.#flushed.batch;
  }

  /** Whether new writes would fill a memtable long before the flush in progress is complete. */
  get isFlushBehind(): boolean {
    if (this.#flush === null) return false;
    return this.#newJournalBytes / this.#maxBytes > this.#flush.progress + FLUSH_LAG_MAX;
  }

  /**
   * Stores recent writes in the journal, and flushes up to `flushRows` rows. Must be called inside
   * a transaction of the backing store. Doing both in one transaction ensures that the backing
   * table is never ahead of the journal.
   */
  write(flushRows: number): OnCommit {
    const callbacks = [this.journal.write(), this.#writeLargeValues()];
    // A flush gets its turn only after the last tombstone, so it never ends before they are gone.
    const rowsLeft = flushRows - this.#tombstones.size;
    callbacks.push(this.#flushTombstones(flushRows));
    if (rowsLeft > 0) callbacks.push(this.journal.truncate(this.#flushed.batch));
    if (rowsLeft > 0 && this.#flush) callbacks.push(this.#flush.step(rowsLeft));
    return () => {
      for (const onCommit of callbacks) onCommit();
      if (this.#flush?.isDone) this.#finishFlush(this.#flush.memtable);
      // The journal size counts too: an overwritten row is flushed once, but every write to it is
      // replayed at startup.
      const bytes = Math.max(this.#current.footprint, this.#newJournalBytes);
      if (bytes >= this.#maxBytes || this.#isMostlyGarbage) this.startFlush();
    };
  }

  /**
   * Starts flushing the current contents, unless a flush is in progress. If the memtable has enough
   * room left, it stays in use, so that frequently written rows remain in memory.
   */
  startFlush(): void {
    if (this.#flush !== null) return;
    const hasRoom = this.#current.footprint <= this.#maxBytes * RETAINED_FILL_MAX;
    this.#startFlush(hasRoom && !this.#isMostlyGarbage);
  }

  #startFlush(isRetained: boolean): void {
    this.#flush = new MemtableFlush(this.#current, this.backing, this.#drafts);
    this.#flushStart = { batch: this.journal.next, bytes: this.journal.totalBytes };
    if (isRetained) return;
    const replaced = this.#current;
    this.#current = new Memtable(this.shared.arena, this.#drafts);
    this.layers = [...this.#listLayers(), replaced];
  }

  #finishFlush(memtable: Memtable): void {
    this.#flush = null;
    this.#flushed = this.#flushStart;
    if (memtable !== this.#current) memtable.clear();
    this.layers = this.#listLayers();
  }

  #writeLargeValues(): OnCommit {
    const memtable = this.#largeValues;
    for (const row of memtable.between(null, null)) {
      const key = memtable.keyOf(row);
      this.backing.put(key, this.resolveDraft(key, memtable.valueOf(row)) as Buffer);
    }
    return () => memtable.clear();
  }

  #flushTombstones(maxRows: number): OnCommit {
    const memtable = this.#tombstones;
    const rows = Iterator.from(memtable.between(null, null)).take(maxRows).toArray();
    for (const row of rows) this.backing.remove(memtable.keyOf(row));
    return () => {
      if (rows.length === memtable.size) memtable.clear();
      else for (const row of rows) memtable.delete(row);
    };
  }

  #listLayers(): readonly [Memtable, ...Memtable[]] {
    return [this.#current, this.#largeValues, this.#tombstones];
  }

  /** The growth of the journal since the latest flush started. */
  get #newJournalBytes(): number {
    return this.journal.totalBytes - this.#flushStart.bytes;
  }

  get #isMostlyGarbage(): boolean {
    const { footprint, liveFootprint } = this.#current;
    return footprint - liveFootprint > Math.max(liveFootprint, this.#maxBytes * GARBAGE_FILL_MAX);
  }
}

/** A step ends after writing this many bytes. */
const STEP_BYTES = 1 << 20;
/** Skipping a row that is not due costs less than this fraction of flushing one. */
const SKIPPED_ROW_COST = 1 / 32;
/** Half of an LMDB page, which is 4 KiB on most hosts. */
const MAX_FOLLOWING_BYTES = 2048;

/**
 * Writes the rows that a memtable holds now to the backing table, in key order and in steps. The
 * memtable may change between the steps. A row that is written again meanwhile is flushed with its
 * latest value. Skipping it would leave a gap, and filling that later would split a full page.
 */
class MemtableFlush {
  readonly memtable: Memtable;
  readonly #backing: Table;
  readonly #drafts: DraftMerger;
  readonly #rowCount: number;
  #visitedRows = 0;
  /** The key at which the next step starts, or null before the first step. */
  #from: Buffer | null = null;
  isDone = false;

  constructor(memtable: Memtable, backing: Table, drafts: DraftMerger) {
    this.memtable = memtable;
    this.#backing = backing;
    this.#drafts = drafts;
    this.#rowCount = memtable.size;
    memtable.seal();
  }

  /** An estimate from 0 to 1. */
  get progress(): number {
    return Math.min(1, this.#visitedRows / Math.max(1, this.#rowCount));
  }

  /** Flushes up to `maxRows` rows. Must be called inside a transaction of the backing store. */
  step(maxRows: number): OnCommit {
    const { memtable } = this;
    const due: number[] = [];
    let next: Buffer | null = null;
    let visited = 0;
    let bytes = 0;
    for (const row of memtable.between(this.#from, null)) {
      if (due.length === maxRows || bytes >= STEP_BYTES || visited * SKIPPED_ROW_COST >= maxRows) {
        next = Buffer.from(memtable.keyOf(row));
        break;
      }
      visited += 1;
      if (!memtable.isDue(row)) continue;
      due.push(row);
      bytes += memtable.valueBytes(row);
    }
    if (due.length > 0) this.#writeRows(Int32Array.from(due));
    return () => {
      for (const row of due) memtable.markFlushed(row);
      this.#visitedRows += visited;
      this.#from = next;
      this.isDone = next === null;
    };
  }

  /** Writes the given rows, which are in key order, to the backing table. */
  #writeRows(rows: Int32Array): void {
    const [memtable, backing, drafts] = [this.memtable, this.#backing, this.#drafts];
    const [first, last] = [rows[0], rows.at(-1)] as [number, number];
    const following = rowsAfterGap(backing, memtable.keyOf(first), memtable.keyOf(last));
    for (const { key } of following ?? []) backing.remove(key);
    memtable.prefetchRows(rows);
    for (const row of rows) {
      const key = memtable.keyOf(row);
      const value = memtable.valueOf(row) as Buffer;
      if (drafts.isDraft(value, 0)) {
        drafts.finish(value, following ? null : (backing.peek(key)?.head ?? null));
      }
      backing.put(key, value);
    }
    for (const { key, value } of following ?? []) backing.put(key, value);
  }
}

/**
 * Returns the rows that follow the range `first` to `last`, or null if the table has a key in that
 * range.
 *
 * LMDB fills a page completely when rows are appended to it, but splits it in half on any other
 * insert. Sequential keys would therefore leave every page half empty, unless the following rows
 * are removed during the insert.
 */
function rowsAfterGap(table: Table, first: Buffer, last: Buffer): readonly Row[] | null {
  const following: Row[] = [];
  let bytes = 0;
  for (const key of table.keys(first, null)) {
    if (key.compare(last) <= 0) return null;
    bytes += key.length + (table.peek(key)?.length ?? 0);
    if (bytes > MAX_FOLLOWING_BYTES) break;
    following.push({ key, value: Buffer.from(table.get(key) as Buffer) });
  }
  return following;
}
