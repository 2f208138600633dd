/** The rows in which queues are stored. `ROW_KINDS` names the file that reads and writes each kind. */

import { checksum } from '../../../util/checksum.ts';
import { StorageError } from '../../../util/errors.ts';
import type { RangeBounds, Row, Table } from '../../engine/store.ts';
import { U48_BYTES, writeU48BE } from '../../engine/u48.ts';
import { writeText } from '../labels.ts';

/** The first byte of a key in the table `queues`. The named file describes the rest of the row. */
export const ROW_KINDS = {
  /** catalog.ts */
  counters: 0,
  queue: 1,
  /** list-rows.ts */
  ready: 2,
  isolated: 3,
  delayed: 4,
  dead: 5,
  /** claims.ts */
  claim: 6,
  claimOfLease: 7,
  worker: 8,
  /** once-keys.ts */
  once: 9,
  onceExpiry: 10,
  /** cleanup-tasks.ts */
  task: 11,
  /** list-rows.ts */
  prioritized: 12,
  unique: 13,
  /** locations.ts */
  location: 14,
  /** location-upgrade.ts */
  upgradeCursor: 15,
  /** failure-reasons.ts */
  reason: 16,
  /** wall-clock.ts */
  wallDeadline: 17,
  /** job-keys.ts */
  key: 18,
  keyEntry: 19,
  unplanned: 20,
  /** job-lists.ts */
  deadByTime: 21,
  /** claims.ts */
  suspectHolder: 22,
  /** job-keys.ts */
  repeating: 23,
  /** completed-jobs.ts */
  completed: 24,
  /** progress.ts */
  progress: 25,
  /** job-groups.ts */
  group: 26,
  turn: 27,
  /** list-rows.ts */
  held: 28,
  heldByTime: 29,
  unforwarded: 30,
  /** catalog.ts */
  deadLetterQueue: 31,
  /** job-groups.ts */
  delayedOfGroup: 32,
  deadOfGroup: 33,
  runningOfGroup: 34,
  groupCursor: 35,
  /** group-gates.ts */
  gate: 40,
  pausedGroup: 41,
  gateDeadline: 42,
  /** groups/kept-keys.ts */
  keptKey: 48,
} as const;

const PAGE_ROWS = 1024;

export type RowKind = keyof typeof ROW_KINDS;

/** Returns the key that consists of a kind and u48 fields, followed by `suffix`. */
export function rowKey(kind: RowKind, fields: readonly number[], suffix?: Uint8Array): Buffer {
  const suffixAt = fieldOffset(fields.length);
  const key = Buffer.allocUnsafe(suffixAt + (suffix?.length ?? 0));
  key[0] = ROW_KINDS[kind];
  for (let i = 0; i < fields.length; i += 1) writeU48BE(key, fields[i] as number, fieldOffset(i));
  if (suffix) key.set(suffix, suffixAt);
  return key;
}

/** Returns the key that consists of a kind, the ID of a queue and a text. */
export function textKey(kind: RowKind, queueId: number, text: string): Buffer {
  const bytes = Buffer.byteLength(text);
  const key = Buffer.allocUnsafe(fieldOffset(1) + bytes);
  key[0] = ROW_KINDS[kind];
  writeU48BE(key, queueId, fieldOffset(0));
  writeText(key, text, bytes, fieldOffset(1));
  return key;
}

/** Returns a copy of a key that ends with a u48, with another value in that place. */
export function withLastField(key: Buffer, value: number): Buffer {
  const copy = Buffer.from(key);
  writeU48BE(copy, value, key.length - U48_BYTES);
  return copy;
}

export function fieldOffset(position: number): number {
  return 1 + position * U48_BYTES;
}

/** Returns the bounds of the rows of one kind, or of those whose first field is `first`. */
export function rowRange(kind: RowKind, first?: number): readonly [from: Buffer, to: Buffer] {
  if (first === undefined) return [rowKey(kind, []), Buffer.from([ROW_KINDS[kind] + 1])];
  return [rowKey(kind, [first]), rowKey(kind, [first + 1])];
}

/** A table that adds each write to a running checksum, so that the digests cover the queues. */
export class SummedTable {
  /** The number of writes since the table was opened, which shows whether an earlier read is still current. */
  writes = 0;
  readonly #table: Table;
  readonly #counters: { sum: number };

  constructor(table: Table, counters: { sum: number }) {
    this.#table = table;
    this.#counters = counters;
  }

  /** The buffer is valid until the next call to any table. */
  get(key: Uint8Array): Buffer | null {
    return this.#table.get(key);
  }

  /** Like `get`, for a row that another row refers to. */
  require(key: Buffer): Buffer {
    return this.#table.get(key) ?? throwMissing(key);
  }

  /** Returns the length of a row that must exist, at a cost that does not depend on it. */
  lengthOf(key: Buffer): number {
    return (this.#table.peek(key) ?? throwMissing(key)).length;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.addRowToSum(key, value);
    this.#table.put(key, value);
  }

  remove(key: Uint8Array): void {
    this.addRowToSum(key, null);
    this.#table.remove(key);
  }

  /** Counts a write or a removal that does not pass through this object (name-index.ts). */
  addRowToSum(key: Uint8Array, value: Uint8Array | null): void {
    const sum = checksum(key, this.#counters.sum);
    this.#counters.sum = value ? checksum(value, sum) : sum;
    this.writes += 1;
  }

  /** A cheaper `addRowToSum`, for a write whose name is in the row of a job too. */
  addNumberToSum(value: number): void {
    this.#counters.sum = (Math.imul(this.#counters.sum, 31) + value) >>> 0;
    this.writes += 1;
  }

  /** The caller must not write to the table while it iterates. */
  rows(...range: RangeBounds): Iterable<Row> {
    return this.#table.rows(...range);
  }

  /** Yields the rows of a range in pages. The table may be used between them. */
  *pages([from, to]: readonly [Buffer, Buffer]): Iterable<readonly Row[]> {
    for (let next: Buffer | undefined = from; next !== undefined;) {
      const rows = this.firstRows([next, to], PAGE_ROWS + 1);
      next = rows[PAGE_ROWS]?.key;
      yield rows.slice(0, PAGE_ROWS);
    }
  }

  /** Returns the first rows of a range, up to a total weight of `limit`. */
  firstRows(
    range: RangeBounds,
    limit: number,
    weigh: (row: Row) => number = () => 1,
  ): readonly Row[] {
    const rows: Row[] = [];
    if (limit <= 0) return rows;
    let weight = 0;
    for (const row of this.#table.rows(...range)) {
      rows.push(row);
      weight += weigh(row);
      if (weight >= limit) break;
    }
    return rows;
  }
}

function throwMissing(key: Buffer): never {
  throw new StorageError(
    'CORRUPT',
    `the database lacks the row ${key.toString('hex')} of a queue; remove its directory to rebuild it from the log`,
  );
}
