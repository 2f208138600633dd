import type { Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../../engine/u48.ts';
import { decodeJob, encodeJobs, type Job, measureRecord, readRecordBytes } from '../job.ts';
import { countLabelBytes } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { JobValues } from './job-values.ts';
import { type Locations, readOwner } from './locations.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The size limit of a shared row, four of which fill a page of LMDB. A larger job has a row of its own. */
const SHARED_ROW_BYTES_MAX = 960;
/** The number of bytes that cost about as much to read as one job costs to remove. */
const BYTES_PER_JOB = 4096;

export type FoundCompleted = { readonly completed: CompletedJob; readonly row: CompletedRow };

/**
 * The completed jobs, in the order of their acknowledgements. These methods also update the counts of the queue.
 *
 *     completed    u48 completedList    u48 row number    ─►  the jobs (see `PARTS`)
 */
export class CompletedJobs {
  readonly #table: SummedTable;
  readonly #locations: Locations;
  readonly #values: JobValues;

  constructor(table: SummedTable, locations: Locations, values: JobValues) {
    this.#table = table;
    this.#locations = locations;
    this.#values = values;
  }

  add(queue: Queue, times: RunTimes, jobs: readonly CompletedJob[]): void {
    let [start, rowBytes] = [0, 0];
    for (const [i, completed] of jobs.entries()) {
      const bytes = measureEncoded(completed);
      if (i > start && rowBytes + bytes > SHARED_ROW_BYTES_MAX) {
        this.#append(queue, times, jobs.slice(start, i));
        [start, rowBytes] = [i, 0];
      }
      completed.ordinal = i - start;
      rowBytes += bytes;
    }
    if (jobs.length > 0) this.#append(queue, times, jobs.slice(start));
    addToCounts(queue, jobs, 1);
  }

  find(queue: Queue, id: number): FoundCompleted | null {
    return this.#find(queue, id, Buffer.from);
  }

  /** The result has views of what `keep` returns for the stored row. */
  #find(queue: Queue, id: number, keep: (stored: Buffer) => Buffer): FoundCompleted | null {
    const key = queue.completed > 0 ? this.#locations.find(id) : null;
    if (key?.[0] !== ROW_KINDS.completed || readOwner(key) !== queue.completedList) return null;
    const row = decodeCompletedRow({ key, value: keep(this.#table.require(key)) });
    const completed = row.jobs.find(({ job }) => job.id === id);
    return completed ? { completed, row } : null;
  }

  findOldest(queue: Queue): CompletedRow | null {
    if (queue.completed === 0) return null;
    const range = completedRange(queue);
    // The rows have consecutive numbers unless jobs were removed by ID, and a scan costs far more.
    const head = this.#table.get(range[0]);
    const [row] = head
      ? [{ key: range[0], value: Buffer.from(head) }]
      : this.#table.firstRows(range, 1);
    return row ? decodeCompletedRow(row) : null;
  }

  /** Removes the first `count` jobs of the oldest row, with their values. */
  shift(queue: Queue, row: CompletedRow, count: number): void {
    this.#shrink(queue, row, row.jobs.slice(0, count), row.jobs.slice(count));
    queue.firstCompletedRow =
      readU48BE(row.key, fieldOffset(1)) + (count === row.jobs.length ? 1 : 0);
  }

  /** Removes a job with its value, and returns it. Returns null if it is not a completed job of the queue. */
  remove(queue: Queue, id: number): Job | null {
    // A copy of each large result would block the node for longer than the removal itself.
    const found = this.#find(queue, id, (stored) => stored);
    if (found === null) return null;
    const { completed, row } = found;
    this.#shrink(
      queue,
      row,
      [completed],
      row.jobs.filter((other) => other !== completed),
    );
    return completed.job;
  }

  /** Removes jobs from a list that no queue uses any more, and returns the part of `budget` that it used. */
  removeAbandoned(list: number, budget: number): number {
    const weigh = ({ value }: Row): number => estimateWork(countCompleted(value), value.length);
    const rows = this.#table.firstRows(rowRange('completed', list), budget, weigh);
    for (const row of rows.map(decodeCompletedRow)) this.#shrink(null, row, row.jobs, []);
    return rows.reduce((sum, row) => sum + weigh(row), 0);
  }

  #append(queue: Queue, { startedAt, completedAt }: RunTimes, jobs: readonly CompletedJob[]): void {
    queue.lastCompletedRow += 1;
    const key = rowKey('completed', [queue.completedList, queue.lastCompletedRow]);
    this.#table.put(key, encodeCompletedRow({ key, startedAt, completedAt, jobs }));
    this.#locations.updateClaim(key, [], toJobs(jobs));
  }

  /** It reads the parts of the jobs before its first write, because they may be views of the table's buffer. */
  #shrink(
    queue: Queue | null,
    row: CompletedRow,
    removed: readonly CompletedJob[],
    kept: readonly CompletedJob[],
  ): void {
    if (queue !== null) {
      addToCounts(queue, removed, -1);
      queue.completedExcess = Math.max(0, queue.completedExcess - removed.length);
    }
    if (kept.length === 0) this.#table.remove(row.key);
    else this.#table.put(row.key, encodeCompletedRow({ ...row, jobs: kept }));
    this.#locations.updateClaim(row.key, toJobs(row.jobs), toJobs(kept));
    this.#values.remove(toJobs(removed));
  }
}

export function completedRange(queue: Queue): readonly [from: Buffer, to: Buffer] {
  const { completedList: list, firstCompletedRow: first, lastCompletedRow: last } = queue;
  return [rowKey('completed', [list, first]), rowKey('completed', [list, last + 1])];
}

/** Returns the cost of handling a row in jobs. Large results count extra, because they are read with it. */
export function estimateWork(jobs: number, rowBytes: number): number {
  return jobs + Math.floor(rowBytes / BYTES_PER_JOB);
}

function toJobs(completed: readonly CompletedJob[]): readonly Job[] {
  return completed.map(({ job }) => job);
}

function addToCounts(queue: Queue, jobs: readonly CompletedJob[], sign: 1 | -1): void {
  queue.completed += sign * jobs.length;
  for (const completed of jobs) queue.completedBytes += sign * measureCompleted(completed);
}

/**
 * The optional parts of a completed job. The jobs of one acknowledgement share a row:
 *
 *     u48 startedAt    u48 completedAt    u8 number of jobs    the jobs (job.ts)    the details of each job
 *
 * The details of a job are a u8 ordinal, a u8 with a bit for each of `PARTS` that it has, and each of
 * those parts after its u32 length. The value stays in the table `jobs`, so an acknowledgement never copies it.
 */
const PARTS = ['result', 'resultError', 'progress', 'key'] as const;
const COUNT_AT = 2 * U48_BYTES;
const HEADER_BYTES = COUNT_AT + 1;
const DETAILS_HEADER_BYTES = 2;
const LENGTH_BYTES = 4;

export type CompletedJob = Record<(typeof PARTS)[number], Uint8Array | null> & {
  readonly job: Job;
  /** The original position in the row. It keeps a cursor valid when other jobs are removed. */
  ordinal: number;
};

export type RunTimes = { readonly startedAt: number; readonly completedAt: number };

export type CompletedRow = RunTimes & {
  readonly key: Buffer;
  readonly jobs: readonly CompletedJob[];
};

/** Returns the size of a completed job that counts against `maxBytes`. */
export function measureCompleted({
  job,
  result,
  resultError,
  progress,
  key,
}: CompletedJob): number {
  return (
    job.bytes +
    countLabelBytes(job.labels) +
    ((result ?? resultError)?.length ?? 0) +
    (progress?.length ?? 0) +
    (key?.length ?? 0)
  );
}

/** Returns the space that a completed job takes in its row. */
export function measureEncoded(completed: CompletedJob): number {
  let bytes = measureRecord(completed.job) + DETAILS_HEADER_BYTES;
  for (const name of PARTS) {
    const part = completed[name];
    if (part) bytes += LENGTH_BYTES + part.length;
  }
  return bytes;
}

export function encodeCompletedRow({ startedAt, completedAt, jobs }: CompletedRow): Buffer {
  const row = Buffer.allocUnsafe(jobs.reduce((sum, it) => sum + measureEncoded(it), HEADER_BYTES));
  writeU48BE(row, startedAt, 0);
  writeU48BE(row, completedAt, U48_BYTES);
  row[COUNT_AT] = jobs.length;
  let at = HEADER_BYTES + encodeJobs(jobs.map(({ job }) => job)).copy(row, HEADER_BYTES);
  for (const completed of jobs) {
    const start = at;
    let flags = 0;
    at += DETAILS_HEADER_BYTES;
    for (const [bit, name] of PARTS.entries()) {
      const part = completed[name];
      if (part === null) continue;
      flags |= 1 << bit;
      row.set(part, row.writeUInt32BE(part.length, at));
      at += LENGTH_BYTES + part.length;
    }
    row[start] = completed.ordinal;
    row[start + 1] = flags;
  }
  return row;
}

export function countCompleted(row: Buffer): number {
  return row[COUNT_AT] as number;
}

/** Decodes a row of completed jobs. The result has views of the row. */
export function decodeCompletedRow({ key, value: row }: Row): CompletedRow {
  const jobs: CompletedJob[] = [];
  let at = HEADER_BYTES;
  for (; jobs.length < countCompleted(row); at += readRecordBytes(row, at)) {
    const job = decodeJob(row, at);
    jobs.push({ job, ordinal: 0, result: null, resultError: null, progress: null, key: null });
  }
  for (const completed of jobs) {
    const flags = row[at + 1] as number;
    completed.ordinal = row[at] as number;
    at += DETAILS_HEADER_BYTES;
    for (const [bit, name] of PARTS.entries()) {
      if ((flags & (1 << bit)) === 0) continue;
      const start = at + LENGTH_BYTES;
      at = start + row.readUInt32BE(at);
      completed[name] = row.subarray(start, at);
    }
  }
  return { key, startedAt: readU48BE(row, 0), completedAt: readU48BE(row, U48_BYTES), jobs };
}
