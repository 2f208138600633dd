import { SUSPECT_CRASHES } from '../../protocol/suspects.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';
import { decodeLabels, encodeLabels, type Label, measureLabels, readLabelBytes } from './labels.ts';

/**
 * A job without its value, or a run of jobs with consecutive IDs that have never been delivered and
 * whose values share a row. It is stored as:
 *
 *     offset  0  u48 id    6  u48 readyAt    12  u32 bytes    16  u16 attempts
 *            18  u8 count    19  u8 slot    20  u8 rowJobs    21  u8 flags, with the priority in bits 4 to 7
 *
 * From cluster version 7, a flag can announce an extension. Most jobs need only its first two fields:
 *
 *     offset 22  u8 length of the extension    23  u48 publishedAt    29  the fields of `Extras`
 *
 * From cluster version 10, the highest bit of that length announces labels after the extension (labels.ts).
 */
export type Job = {
  /** The ID of the first job of the run. */
  id: number;
  count: number;
  /** The log time at which the job became ready, or will. It determines the order of delivery. */
  readyAt: number;
  /** The size of the value. It is 0 until the first delivery. */
  bytes: number;
  /** The number of attempts that the job has used, including one that is running. */
  attempts: number;
  /** The position of the value in its row, and the number of values in that row. */
  slot: number;
  rowJobs: number;
  priority: number;
  /** Set for a suspect of which a process runs only one at a time (crashes.ts). */
  isIsolated: boolean;
  /** Set if the reason of a failed attempt is stored (failure-reasons.ts). */
  hasReason: boolean;
  /** Set if the last run ended because its lease expired. */
  hasExpired: boolean;
  /** The time on the wall clock, or 0 if it is unknown. */
  publishedAt: number;
  extras: Extras;
  /** One for each job of the run, or null if none of them has a key or a group. */
  labels: readonly Label[] | null;
};

/** The fields that few jobs use, in their stored order. */
export const NO_EXTRAS = {
  /** A u16. It is 0 if the queue's setting applies. */
  maxAttempts: 0,
  /** Set if the job has an entry in job-keys.ts. */
  hasKey: false,
  /** Set if the job has a row in progress.ts. It shares a byte with `hasKey`. */
  hasProgress: false,
  /** Set for the notice of a dead letter, and for a letter whose notice waits for room (notices.ts). They share that byte too. */
  isNotice: false,
  isUnforwarded: false,
  /** Set for a running job that has been removed, and for a later job that waits for its key (kept-keys.ts). So do these. */
  isRemoved: false,
  awaitsKey: false,
  /** Two u8 and a u16 (crashes.ts). */
  crashes: 0,
  strikes: 0,
  suspectsSeen: 0,
  /** Two u48 that order the dead letters. Both are 0 for one from before cluster version 7. */
  failedAt: 0,
  deathNumber: 0,
  // The rest is 0 until cluster version 8, and is stored only if any of it is used.
  /** A u16 (interruptions.ts). */
  shutdowns: 0,
  /** Three u48 that belong to the current run (current-run.ts). */
  refunds: 0,
  tickAt: 0,
  startedAt: 0,
  /** A u48 of cluster version 9, which is stored only while shutdowns delay the job (`keepPlace`). */
  keptPlace: 0,
};

export type Extras = Readonly<typeof NO_EXTRAS>;

/** The size without the extension. It is also what a job counts against the quota. */
export const JOB_BYTES = 22;
const EXTRAS_AT = JOB_BYTES + 1 + U48_BYTES;
/** The size of the extras of cluster versions 7, 8 and 9. */
const EXTRAS_BYTES = { short: 19, long: 39, full: 45 };

const IS_ISOLATED = 1;
const HAS_REASON = 2;
const HAS_EXPIRED = 4;
const IS_EXTENDED = 8;
const PRIORITY_SHIFT = 4;
const HAS_KEY = 1;
const HAS_PROGRESS = 2;
const IS_NOTICE = 4;
const IS_UNFORWARDED = 8;
const IS_REMOVED = 16;
const AWAITS_KEY = 32;
const HAS_LABELS = 0x80;

/** Changes the extras of a job. It replaces the object, because other jobs of a run may share it. */
export function setExtras(job: Job, changes: Partial<Extras>): void {
  const extras = { ...job.extras, ...changes };
  // The size of a row must not depend on whether its job was decoded or has stayed in memory.
  job.extras = Object.values(extras).some(Boolean) ? extras : NO_EXTRAS;
}

export function measureRecord(job: Job): number {
  return measureFields(job) + (job.labels ? measureLabels(job.labels) : 0);
}

/** Returns the size of a record without its labels. */
function measureFields({ publishedAt, extras, labels }: Job): number {
  if (extras === NO_EXTRAS) return publishedAt > 0 || labels ? EXTRAS_AT : JOB_BYTES;
  if (extras.keptPlace > 0) return EXTRAS_AT + EXTRAS_BYTES.full;
  return EXTRAS_AT + (areLong(extras) ? EXTRAS_BYTES.long : EXTRAS_BYTES.short);
}

function areLong({ shutdowns, refunds, tickAt, startedAt, keptPlace }: Extras): boolean {
  return shutdowns + refunds + tickAt + startedAt + keptPlace > 0;
}

/** Encodes jobs after `headerBytes` uninitialized bytes. */
export function encodeJobs(jobs: readonly Job[], headerBytes = 0): Buffer {
  let [at, length] = [headerBytes, headerBytes];
  for (const job of jobs) length += measureRecord(job);
  const row = Buffer.allocUnsafe(length);
  for (const job of jobs) {
    const recordBytes = measureFields(job);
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
      (job.hasExpired ? HAS_EXPIRED : 0) |
      (recordBytes > JOB_BYTES ? IS_EXTENDED : 0);
    if (recordBytes > JOB_BYTES) {
      row[at + JOB_BYTES] = (recordBytes - JOB_BYTES) | (job.labels ? HAS_LABELS : 0);
      writeU48BE(row, job.publishedAt, at + JOB_BYTES + 1);
      if (recordBytes > EXTRAS_AT) encodeExtras(job.extras, row, at + EXTRAS_AT);
    }
    at += recordBytes;
    if (job.labels) at = encodeLabels(job.labels, row, at);
  }
  return row;
}

function encodeExtras(extras: Extras, row: Buffer, at: number): void {
  row.writeUInt16BE(extras.maxAttempts, at);
  row[at + 2] =
    (extras.hasKey ? HAS_KEY : 0) |
    (extras.hasProgress ? HAS_PROGRESS : 0) |
    (extras.isNotice ? IS_NOTICE : 0) |
    (extras.isUnforwarded ? IS_UNFORWARDED : 0) |
    (extras.isRemoved ? IS_REMOVED : 0) |
    (extras.awaitsKey ? AWAITS_KEY : 0);
  row[at + 3] = extras.crashes;
  row[at + 4] = extras.strikes;
  row.writeUInt16BE(extras.suspectsSeen, at + 5);
  writeU48BE(row, extras.failedAt, at + 7);
  writeU48BE(row, extras.deathNumber, at + 13);
  if (!areLong(extras)) return;
  row.writeUInt16BE(extras.shutdowns, at + 19);
  writeU48BE(row, extras.refunds, at + 21);
  writeU48BE(row, extras.tickAt, at + 27);
  writeU48BE(row, extras.startedAt, at + 33);
  if (extras.keptPlace > 0) writeU48BE(row, extras.keptPlace, at + 39);
}

/** Returns the size of the job that is stored at `at`. */
export function readRecordBytes(row: Buffer, at = 0): number {
  const extension = readExtension(row, at);
  const bytes = JOB_BYTES + (extension & ~HAS_LABELS);
  return extension & HAS_LABELS ? bytes + readLabelBytes(row, at + bytes) : bytes;
}

/** Returns the byte with the length of the extension, or 0 if there is none. */
function readExtension(row: Buffer, at: number): number {
  return (row[at + 21] as number) & IS_EXTENDED ? (row[at + JOB_BYTES] as number) : 0;
}

/** Returns the number of jobs in a stored run, without decoding it. */
export function readRunCount(row: Buffer): number {
  return row[18] as number;
}

export function decodeJob(row: Buffer, at = 0): Job {
  const [flags, extension] = [row[at + 21] as number, readExtension(row, at)];
  const recordBytes = JOB_BYTES + (extension & ~HAS_LABELS);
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
    publishedAt: recordBytes > JOB_BYTES ? readU48BE(row, at + JOB_BYTES + 1) : 0,
    extras: decodeExtras(row, at + EXTRAS_AT, recordBytes - EXTRAS_AT),
    labels: extension & HAS_LABELS ? decodeLabels(row, at + recordBytes) : null,
  };
}

function decodeExtras(row: Buffer, at: number, bytes: number): Extras {
  if (bytes <= 0) return NO_EXTRAS;
  const isLong = bytes > EXTRAS_BYTES.short;
  return {
    maxAttempts: row.readUInt16BE(at),
    hasKey: ((row[at + 2] as number) & HAS_KEY) !== 0,
    hasProgress: ((row[at + 2] as number) & HAS_PROGRESS) !== 0,
    isNotice: ((row[at + 2] as number) & IS_NOTICE) !== 0,
    isUnforwarded: ((row[at + 2] as number) & IS_UNFORWARDED) !== 0,
    isRemoved: ((row[at + 2] as number) & IS_REMOVED) !== 0,
    awaitsKey: ((row[at + 2] as number) & AWAITS_KEY) !== 0,
    crashes: row[at + 3] as number,
    strikes: row[at + 4] as number,
    suspectsSeen: row.readUInt16BE(at + 5),
    failedAt: readU48BE(row, at + 7),
    deathNumber: readU48BE(row, at + 13),
    shutdowns: isLong ? row.readUInt16BE(at + 19) : 0,
    refunds: isLong ? readU48BE(row, at + 21) : 0,
    tickAt: isLong ? readU48BE(row, at + 27) : 0,
    startedAt: isLong ? readU48BE(row, at + 33) : 0,
    keptPlace: bytes > EXTRAS_BYTES.long ? readU48BE(row, at + 39) : 0,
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
    publishedAt: run.publishedAt,
    extras: run.extras,
    labels: run.labels?.slice(first, first + count) ?? null,
  };
}

/** Returns the group of a single job, or null. */
export function groupOf({ labels }: Job): string | null {
  return labels?.[0]?.group ?? null;
}

export function lastIdOf({ id, count }: Job): number {
  return id + count - 1;
}

/**
 * Lets a job return to its place in the queue after a delay, which overwrites its `readyAt`. The field
 * `keptPlace` holds that time plus one, because 0 means that no place is kept.
 */
export function keepPlace(job: Job): void {
  setExtras(job, { keptPlace: job.readyAt + 1 });
}

/** Gives a delayed job that becomes ready its kept place. Returns false if it has kept none. */
export function restorePlace(job: Job): boolean {
  if (job.extras.keptPlace === 0) return false;
  job.readyAt = job.extras.keptPlace - 1;
  setExtras(job, { keptPlace: 0 });
  return true;
}

/** Returns whether a delayed job waits for a retry, which it does if its current run has had a delivery. */
export function isRetry({ attempts, extras }: Job): boolean {
  return attempts + extras.refunds > 0;
}

/** Returns whether a job is suspected of crashes. One that was isolated below cluster version 7 has no count. */
export function isSuspect({ isIsolated, extras }: Job): boolean {
  return isIsolated || extras.crashes >= SUSPECT_CRASHES;
}
