import type { Database, RangeOptions } from 'lmdb';
import {
  ByteSlice,
  compareKeys,
  compareSlices,
  copyBytes,
  successorOf,
} from '../engine/byte-slice.ts';
import {
  createScannedRow,
  headOf,
  PEEK_BYTES,
  type RangeBounds,
  type Row,
  type RowUpdate,
  type RowVisitor,
  readRows,
  type ScannedRow,
  scanByKeys,
  type Table,
  updateByCopy,
  type ValueHead,
} from '../engine/store.ts';
import type { PageFill } from './page-fill.ts';
import { leafBytesOf } from './page-format.ts';
import { CHECKSUM_BYTES, isIntact, withChecksum } from './row-checksum.ts';
import { VerifiedGaps } from './verified-gaps.ts';

export type LmdbDatabase = Database<Buffer, Buffer>;

export type TableDatabases = {
  readonly rows: LmdbDatabase;
  readonly reader: RowReader;
  /** For each long value: its first PEEK_BYTES, and its length as a u32. */
  readonly heads: LmdbDatabase;
  /** False only if `heads` is empty. */
  hasHeads: boolean;
};

export type TableContext = {
  /** Null if the fill factor of the table is not tracked. */
  readonly fill: PageFill | null;
  readonly beforeWrite: (key: Uint8Array, value: Uint8Array | null) => void;
  readonly isWriting: () => boolean;
  readonly translateError: (error: unknown) => unknown;
  /** Creates the error to throw if the table is corrupt. */
  readonly damaged: (reason: string) => Error;
};

const LONG_VALUE_BYTES = 4096;
/** A cursor copies each value, so a scan continues without values after this much of long ones. */
const SCANNED_LONG_BYTES_MAX = 256 << 10;
const EMPTY = Buffer.alloc(0);

/**
 * A table in LMDB that verifies the checksum of every row that it reads. Damage to a key can also
 * hide a row, so a result that depends on the absence of rows is checked against its neighbors.
 *
 * The lmdb package copies the whole value on every read. The head of each long value is therefore
 * stored a second time, so that deleting or counting such rows does not read all their bytes.
 */
export class LmdbTable implements Table {
  /** Replaced by `LmdbStore.switchTo`. */
  databases: TableDatabases;
  readonly #context: TableContext;
  readonly #gaps = new VerifiedGaps();
  /** The key that a scan has just yielded and its value, so that it is not read twice. */
  #scanned: { readonly key: Uint8Array; readonly value: ValueHead } | null = null;

  constructor(databases: TableDatabases, context: TableContext) {
    this.databases = databases;
    this.#context = context;
  }

  get(key: Uint8Array): Buffer | null {
    const scanned = this.#scanned?.key === key ? this.#scanned.value : null;
    if (scanned && scanned.head.length === scanned.length) return scanned.head;
    if (this.#gaps.includes(key)) return null;
    const value = this.#read(this.databases.rows, key);
    if (value !== null) return value;
    const [below, above] = [this.#verifyNeighbor(key, true), this.#verifyNeighbor(key, false)];
    // The rollback of a transaction would restore the rows that it has removed.
    if (!this.#context.isWriting()) this.#gaps.add(key, { below, above });
    return null;
  }

  peek(key: Uint8Array): ValueHead | null {
    if (this.#scanned?.key === key) return this.#scanned.value;
    const { rows, heads, hasHeads } = this.databases;
    const stored = hasHeads ? this.#read(heads, key) : null;
    if (stored === null) return headOf(this.#read(rows, key));
    return { head: stored.subarray(0, PEEK_BYTES), length: stored.readUInt32LE(PEEK_BYTES) };
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#write(key, value);
  }

  updateInPlace(key: ByteSlice, length: number, update: RowUpdate): void {
    updateByCopy(this, key, length, update);
  }

  remove(key: Uint8Array): void {
    this.#write(key, null);
  }

  rows(...bounds: RangeBounds): Iterable<Row> {
    return readRows(this, bounds);
  }

  /**
   * The scan verifies the row before its start and the row after its end. If those and the rows
   * between them are intact and in order, the search cannot have been misled.
   */
  *keys(...[from, to, order]: RangeBounds): Iterable<Buffer> {
    if (to?.length === 0) return;
    const isDescending = order === 'descending';
    const [start, end] = isDescending ? [to, from] : [from, to];
    let isFirst = true;
    try {
      if (start?.length) this.#verifyNeighbor(start, !isDescending);
      for (const key of this.#openCursor(start ?? EMPTY, isDescending)) {
        const { head, length } = this.#verifyFound(key);
        if (isFirst && start?.length) this.#checkSide(key, start, isDescending);
        isFirst = false;
        if (end && compareKeys(key, end) < 0 === isDescending) return;
        this.#scanned = { key, value: { head: Buffer.from(head), length } };
        yield key;
      }
    } catch (error) {
      throw this.#context.translateError(error);
    }
  }

  /**
   * Like `keys`, but searches only for the first row and the last one that it reads. The rows between
   * them must be intact and in order.
   */
  scan([from, to, order = 'ascending']: RangeBounds, visit: RowVisitor): boolean {
    if (to?.length === 0) return true;
    const isDescending = order === 'descending';
    const start = (isDescending ? to : from) ?? EMPTY;
    const end = isDescending ? from : to;
    if (this.#startsWithLongValue(start, isDescending))
      return scanByKeys(this, [from, to, order], visit);
    let result: boolean | Buffer;
    try {
      if (start.length > 0) this.#verifyNeighbor(start, !isDescending);
      result = this.#scanCursor(start, end && new ByteSlice(end), isDescending, visit);
    } catch (error) {
      throw this.#context.translateError(error);
    }
    if (typeof result === 'boolean') return result;
    if (isDescending) return scanByKeys(this, [from, result, order], visit);
    return scanByKeys(this, [successorOf(result), to], visit);
  }

  /**
   * A cursor copies its first value even if the scan does not reach that row, as when the keys of the
   * range are all in a memtable.
   */
  #startsWithLongValue(start: Uint8Array, isDescending: boolean): boolean {
    if (!this.databases.hasHeads) return false;
    try {
      const [first] = this.#openCursor(start, isDescending);
      return first !== undefined && this.#verifyFound(first).length > SCANNED_LONG_BYTES_MAX;
    } catch (error) {
      throw this.#context.translateError(error);
    }
  }

  /** Returns the result of the scan, or the last visited key if the values are too long. */
  #scanCursor(
    start: Uint8Array,
    end: ByteSlice | null,
    isDescending: boolean,
    visit: RowVisitor,
  ): boolean | Buffer {
    const { database, row, previousKey } = this.databases.reader;
    const sign = isDescending ? -1 : 1;
    let first: Buffer | null = null;
    let longBytes = 0;
    let continues = true;
    for (const _ of database.getRange(toRangeOptions(start, isDescending))) {
      this.#verifyScanned(row);
      if (first === null) {
        first = row.key.toBuffer();
        if (start.length > 0) this.#checkSide(first, start, isDescending);
      } else if (sign * compareSlices(row.key, previousKey) <= 0) {
        throw this.#context.damaged('keys out of order');
      }
      if (end && compareSlices(row.key, end) < 0 === isDescending) break;
      if (row.valueBytes >= LONG_VALUE_BYTES) longBytes += row.valueBytes;
      continues = visit(row);
      if (!continues || longBytes > SCANNED_LONG_BYTES_MAX) break;
    }
    if (first === null) return true;
    const last = row.key.toBuffer();
    this.#verifyFound(first);
    this.#verifyFound(last);
    return continues && longBytes > SCANNED_LONG_BYTES_MAX ? last : continues;
  }

  /** Verifies a row and removes its checksum. A long value is replaced by its stored head. */
  #verifyScanned(row: ScannedRow): void {
    const { key, value } = row;
    if (value.end - CHECKSUM_BYTES >= LONG_VALUE_BYTES) {
      const { head, length } = this.#verifyFound(key.view);
      value.set(head);
      row.valueBytes = length;
    } else if (isIntact(key.bytes, key.start, key.end, value.bytes, 0, value.end)) {
      value.end -= CHECKSUM_BYTES;
      row.valueBytes = value.end;
    } else throw this.#context.damaged('a row that does not match its checksum');
  }

  /** Verifies the last row below `key`, or the first one that is not below it, and returns its key. */
  #verifyNeighbor(key: Uint8Array, isBelow: boolean): Buffer | null {
    try {
      const [neighbor] = this.#openCursor(key, isBelow);
      if (!neighbor) return null;
      this.#verifyFound(neighbor);
      this.#checkSide(neighbor, key, isBelow);
      return neighbor;
    } catch (error) {
      throw this.#context.translateError(error);
    }
  }

  #checkSide(found: Buffer, key: Uint8Array, isBelow: boolean): void {
    if (compareKeys(found, key) < 0 !== isBelow) throw this.#context.damaged('keys out of order');
  }

  /** Iterates over the keys from `start` on, or over those below it. An empty key is unbounded. */
  #openCursor(start: Uint8Array, isDescending: boolean): Iterable<Buffer> {
    return this.databases.rows.getKeys(toRangeOptions(start, isDescending));
  }

  /** Verifies the row of a key that a cursor has returned. */
  #verifyFound(key: Buffer): ValueHead {
    const found = this.peek(key);
    if (found === null) throw this.#context.damaged('a row that a search cannot find');
    return found;
  }

  #read(database: LmdbDatabase, key: Uint8Array): Buffer | null {
    let stored: Buffer | undefined;
    try {
      // LMDB returns its scratch buffer with an overridden `length`, or a part of the memory map.
      stored = database.getBinaryFast(key as Buffer);
    } catch (error) {
      throw this.#context.translateError(error);
    }
    if (!stored) return null;
    const { length } = stored;
    if (!isIntact(key, 0, key.length, stored, 0, length)) {
      throw this.#context.damaged('a row that does not match its checksum');
    }
    return Buffer.from(stored.buffer, stored.byteOffset, length - CHECKSUM_BYTES);
  }

  #write(key: Uint8Array, value: Uint8Array | null): void {
    this.#context.beforeWrite(key, value);
    this.#scanned = null;
    this.#gaps.clear();
    const { rows, heads, hasHeads } = this.databases;
    try {
      // The value may be in LMDB's scratch buffer, so it is copied before the old row is read.
      const head = value && value.length >= LONG_VALUE_BYTES ? encodeHead(value) : null;
      const stored = value && withChecksum(key, value);
      if (this.#context.fill) this.#countWrite(this.#context.fill, key, stored);
      if (stored === null) rows.removeSync(key as Buffer);
      else rows.putSync(key as Buffer, stored);
      if (head !== null) {
        this.databases.hasHeads = true;
        heads.putSync(key as Buffer, withChecksum(key, head));
      } else if (hasHeads) heads.removeSync(key as Buffer);
    } catch (error) {
      throw this.#context.translateError(error);
    }
  }

  #countWrite(fill: PageFill, key: Uint8Array, stored: Buffer | null): void {
    const { rows, heads, hasHeads } = this.databases;
    const head = hasHeads ? this.#read(heads, key) : null;
    const oldBytes = head
      ? head.readUInt32LE(PEEK_BYTES) + CHECKSUM_BYTES
      : rows.getBinaryFast(key as Buffer)?.length;
    if (oldBytes !== undefined) fill.rowBytes -= leafBytesOf(key.length, oldBytes, fill.pageBytes);
    if (stored !== null) fill.rowBytes += leafBytesOf(key.length, stored.length, fill.pageBytes);
  }
}

function toRangeOptions(start: Uint8Array, isDescending: boolean): RangeOptions {
  return isDescending ? { reverse: true, start, end: EMPTY, exclusiveStart: true } : { start };
}

function encodeHead(value: Uint8Array): Buffer {
  const stored = Buffer.allocUnsafe(PEEK_BYTES + 4);
  stored.set(value.subarray(0, PEEK_BYTES));
  stored.writeUInt32LE(value.length, PEEK_BYTES);
  return stored;
}

/** The size of the buffer in which the lmdb package returns keys. */
const KEY_BUFFER_BYTES = 4096;

/**
 * A second handle of a database, whose cursors fill `row`. An ordinary cursor allocates a buffer for
 * each key and each value, which costs several times as much as finding them.
 */
export class RowReader {
  readonly database: Database<Buffer, Buffer>;
  /** Its value includes the checksum, and is valid until the next read of any database. */
  readonly row: ScannedRow = createScannedRow();
  readonly previousKey = new ByteSlice();
  /** Holds the current key and the previous one, which take turns in its two halves. */
  readonly #keys = Buffer.allocUnsafeSlow(2 * KEY_BUFFER_BYTES);

  constructor(database: Database<Buffer, Buffer>) {
    // These are the properties that the options `keyEncoder` and `encoder` of `openDB` would set.
    this.database = Object.assign(Object.create(database), {
      readKey: (bytes: Uint8Array, start: number, end: number) => this.#onKey(bytes, start, end),
      writeKey: (key: Uint8Array | ByteSlice, target: Uint8Array, at: number) =>
        (key instanceof ByteSlice ? key : new ByteSlice(key)).copy(target, at),
      decoder: { decode: (bytes: Uint8Array, size: number) => this.row.value.set(bytes, 0, size) },
      decoderCopies: true,
    });
  }

  #onKey(bytes: Uint8Array, start: number, end: number): ByteSlice {
    const { key } = this.row;
    this.previousKey.set(this.#keys, key.start, key.end);
    const at = KEY_BUFFER_BYTES - key.start;
    // Only a damaged key can be too long, and its row then fails the checksum.
    const keyEnd = Math.min(end, bytes.length, start + KEY_BUFFER_BYTES);
    return key.set(this.#keys, at, copyBytes(bytes, start, keyEnd, this.#keys, at));
  }
}
