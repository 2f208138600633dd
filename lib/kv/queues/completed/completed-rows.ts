/**
 * The stored form of completed jobs. Those of one acknowledgement share a row:
 *
 *     u48 startedAt    u48 completedAt    u8 number of jobs    the jobs (job.ts)    the details of each job
 *
 * The details of a job are a u8 ordinal, a u8 with a bit for each of `PARTS` that it has, and each of
 * those parts after its u32 length. The value stays in the table `jobs`, so an acknowledgement never copies it.
 */
import type { Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../../engine/u48.ts';
import { decodeJob, encodeJobs, type Job, measureRecord, readRecordBytes } from '../job.ts';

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

/** The result has views of the row. */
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
