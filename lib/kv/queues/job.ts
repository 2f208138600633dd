import { readU48BE, writeU48BE } from '../engine/u48.ts';

/**
 * A job without its value, or a run of jobs with consecutive IDs that have never been delivered and
 * whose values share a row. It is stored as:
 *
 *     offset  0  u48 id    6  u48 readyAt    12  u32 bytes    16  u16 attempts
 *            18  u8 count    19  u8 slot    20  u8 rowJobs    21  u8 flags, with the priority in bits 4 to 7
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
  priority: number;
  /** Set if the job may have killed its last worker, so that it must not share a lease (take.ts). */
  isIsolated: boolean;
  /** Set if the reason of a failed attempt is stored (failure-reasons.ts). */
  hasReason: boolean;
  /** Set if the last attempt failed because its lease expired. */
  hasExpired: boolean;
};

export const JOB_BYTES = 22;

const IS_ISOLATED = 1;
const HAS_REASON = 2;
const HAS_EXPIRED = 4;
const PRIORITY_SHIFT = 4;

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
    row[at + 21] =
      (job.priority << PRIORITY_SHIFT) |
      (job.isIsolated ? IS_ISOLATED : 0) |
      (job.hasReason ? HAS_REASON : 0) |
      (job.hasExpired ? HAS_EXPIRED : 0);
    at += JOB_BYTES;
  }
  return row;
}

export function decodeJob(row: Buffer, at = 0): Job {
  const flags = row[at + 21] as number;
  return {
    id: readU48BE(row, at),
    count: row[at + 18] as number,
    readyAt: readU48BE(row, at + 6),
    bytes: row.readUInt32BE(at + 12),
    attempts: row.readUInt16BE(at + 16),
    slot: row[at + 19] as number,
    rowJobs: row[at + 20] as number,
    priority: flags >> PRIORITY_SHIFT,
    isIsolated: (flags & IS_ISOLATED) !== 0,
    hasReason: (flags & HAS_REASON) !== 0,
    hasExpired: (flags & HAS_EXPIRED) !== 0,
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
    priority: run.priority,
    isIsolated: run.isIsolated,
    hasReason: run.hasReason,
    hasExpired: run.hasExpired,
  };
}

export function lastIdOf({ id, count }: Job): number {
  return id + count - 1;
}
