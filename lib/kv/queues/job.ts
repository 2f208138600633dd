import { readU48BE, writeU48BE } from '../engine/u48.ts';

/**
 * A job without its value, or a run of jobs with consecutive IDs that have never been delivered and
 * whose values share a row. It is stored as:
 *
 *     offset  0  u48 id    6  u48 readyAt    12  u32 bytes    16  u16 attempts
 *            18  u8 count    19  u8 slot    20  u8 rowJobs    21  u8 isIsolated
 */
export type Job = {
  /** The ID of the first job of the run. */
  id: number;
  count: number;
  /** The log time at which the job became ready, or will. It determines the order of delivery. */
  readyAt: number;
  /** The size of the value. It is 0 until the first delivery. */
  bytes: number;
  /** The number of deliveries so far. */
  attempts: number;
  /** The position of the value in its row, and the number of values in that row. */
  slot: number;
  rowJobs: number;
  /** Set if the job may have killed its last worker, so that it is delivered one per lease. */
  isIsolated: boolean;
};

export const JOB_BYTES = 22;

/** Encodes jobs after `headerBytes` uninitialized bytes. */
export function encodeJobs(jobs: readonly Job[], headerBytes = 0): Buffer {
  const row = Buffer.allocUnsafe(headerBytes + jobs.length * JOB_BYTES);
  let at = headerBytes;
  for (const job of jobs) {
    writeU48BE(row, job.id, at);
    writeU48BE(row, job.readyAt, at + 6);
    row.writeUInt32BE(job.bytes, at + 12);
    row.writeUInt16BE(job.attempts, at + 16);
    row[at + 18] = job.count;
    row[at + 19] = job.slot;
    row[at + 20] = job.rowJobs;
    row[at + 21] = job.isIsolated ? 1 : 0;
    at += JOB_BYTES;
  }
  return row;
}

export function decodeJob(row: Buffer, at = 0): Job {
  return {
    id: readU48BE(row, at),
    count: row[at + 18] as number,
    readyAt: readU48BE(row, at + 6),
    bytes: row.readUInt32BE(at + 12),
    attempts: row.readUInt16BE(at + 16),
    slot: row[at + 19] as number,
    rowJobs: row[at + 20] as number,
    isIsolated: row[at + 21] === 1,
  };
}

/** Returns `count` jobs of a run, starting at its job number `first`. */
export function sliceRun(run: Job, first: number, count: number): Job {
  return {
    id: run.id + first,
    count,
    readyAt: run.readyAt,
    bytes: run.bytes,
    attempts: run.attempts,
    slot: run.slot + first,
    rowJobs: run.rowJobs,
    isIsolated: run.isIsolated,
  };
}
