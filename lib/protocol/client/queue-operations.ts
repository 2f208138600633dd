/** The rows of the table of operations that belong to work queues (docs/queues.md). */

import { FEATURES } from '../../raft/membership/cluster-version.ts';
import { PLAIN_READ, WRITE } from './operation-kinds.ts';
import { READ_OPTIONS } from './read-options.ts';

export const QUEUE_NAME_BYTES_MAX = 255;
/** The most jobs that one operation publishes, takes or settles. */
export const JOBS_PER_OPERATION_MAX = 1000;
export const REASON_BYTES_MAX = 1024;
/**
 * This much of a reason does not count against the quota, so that a job can always become a dead
 * letter. The reasons that the cluster itself gives are shorter.
 */
export const SHORT_REASON_BYTES = 64;
export const RELEASE_KINDS = ['retry', 'dead', 'unused'] as const;
export type ReleaseKind = (typeof RELEASE_KINDS)[number];
export const JOB_STATES = ['ready', 'delayed', 'running', 'dead'] as const;
export type JobState = (typeof JOB_STATES)[number];
export const PRIORITY_MAX = 9;
/** Removing a job can split a row, which costs several times as much as any other change to a job. */
export const REMOVE_IDS_MAX = 100;

/** A queue name is shown in terminals, logs and metrics, so it has no control characters. */
export function isQueueName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '') return false;
  return Buffer.byteLength(name) <= QUEUE_NAME_BYTES_MAX && !/\p{Cc}/u.test(name);
}

/** The longest delay is a year. */
export const DELAY_MS_MAX = 31_536_000_000;
/** The latest time in epoch milliseconds, in the year 4199. A row stores it with a margin in 48 bits. */
export const EPOCH_MS_MAX = 2 ** 46;

/** It covers a schedule for the 29th of February, whose ticks can be eight years apart. */
export const ONCE_WINDOW_MS_MAX = 10 * DELAY_MS_MAX;

const QUEUE = { type: 'queue' } as const;
/** The database stores IDs in 48 bits. */
const ID = { type: 'uint', min: 1, max: 2 ** 48 - 1 } as const;
const DELAY = { type: 'uint', optional: true, min: 0, max: DELAY_MS_MAX } as const;
const JOB_IDS = { ...ID, type: 'ids' } as const;
const FROM_ID = { ...ID, min: 0, optional: true, defaultValue: 0 } as const;
const LIMIT = { type: 'uint', optional: true, min: 1, max: JOBS_PER_OPERATION_MAX } as const;
const NEW_OPTION = { optional: true, since: FEATURES.jobControl } as const;

const QUEUE_WRITE = { ...WRITE, touches: 'queues', renewsTtl: false } as const;
/** These writes record when a job becomes ready, so log time must be current. */
const TIMED_WRITE = { ...QUEUE_WRITE, renewsTtl: true } as const;
const QUEUE_READ = { ...PLAIN_READ, touches: 'queues' } as const;

export const QUEUE_OPERATIONS = {
  'queue.publish': {
    ...TIMED_WRITE,
    since: FEATURES.queues,
    mayGrow: true,
    amplification: 'low',
    isStep: true,
    args: {
      queue: QUEUE,
      values: { type: 'values' },
      delay: DELAY,
      once: { type: 'key', optional: true },
      window: { ...NEW_OPTION, type: 'uint', min: 1, max: ONCE_WINDOW_MS_MAX },
      at: { ...NEW_OPTION, type: 'uint', min: 0, max: EPOCH_MS_MAX },
      priority: { ...NEW_OPTION, type: 'uint', min: 0, max: PRIORITY_MAX, defaultValue: 0 },
      unique: { ...NEW_OPTION, type: 'key' },
      replace: { ...NEW_OPTION, type: 'boolean', defaultValue: false },
    },
  },
  'queue.take': {
    ...QUEUE_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    isRepeatable: true,
    canWait: true,
    args: {
      queue: QUEUE,
      lease: { ...ID, max: Number.MAX_SAFE_INTEGER },
      limit: { ...LIMIT, defaultValue: 1 },
      wait: { type: 'uint', optional: true, min: 0, max: 600_000, defaultValue: 0 },
      serial: { ...ID, optional: true },
    },
  },
  'queue.ack': {
    ...QUEUE_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    isStep: true,
    args: { queue: QUEUE, claim: ID, ids: JOB_IDS },
  },
  'queue.release': {
    ...TIMED_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    amplification: 'high',
    args: {
      queue: QUEUE,
      claim: ID,
      ids: JOB_IDS,
      as: { type: 'releaseKind' },
      delay: DELAY,
      reason: { type: 'reason', optional: true },
    },
  },
  'queue.configure': {
    ...QUEUE_WRITE,
    since: FEATURES.queues,
    mayGrow: true,
    amplification: 'low',
    isIdempotent: true,
    args: {
      queue: QUEUE,
      maxAttempts: { type: 'uint', optional: true, min: 1, max: 10_000 },
      maxBytes: { type: 'uint', optional: true, min: 1, max: 2 ** 30 },
      backoff: DELAY,
    },
  },
  'queue.retry': {
    ...TIMED_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    args: { queue: QUEUE, ids: { ...JOB_IDS, optional: true }, from: FROM_ID },
  },
  'queue.purge': {
    ...QUEUE_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    args: { queue: QUEUE, state: { ...NEW_OPTION, type: 'jobState' } },
    isAudited: true,
  },
  'queue.remove': {
    ...QUEUE_WRITE,
    since: FEATURES.jobControl,
    mayGrow: false,
    args: { queue: QUEUE, ids: JOB_IDS },
  },
  'queue.pause': {
    ...QUEUE_WRITE,
    since: FEATURES.jobControl,
    // An operator must be able to stop the workers on a full disk. `QUEUES_MAX` bounds the growth.
    mayGrow: false,
    isIdempotent: true,
    args: { queue: QUEUE },
    isAudited: true,
  },
  'queue.resume': {
    ...QUEUE_WRITE,
    since: FEATURES.jobControl,
    mayGrow: false,
    isIdempotent: true,
    args: { queue: QUEUE },
    isAudited: true,
  },
  'queue.delete': {
    ...QUEUE_WRITE,
    since: FEATURES.queues,
    mayGrow: false,
    args: { queue: QUEUE },
    isAudited: true,
  },
  'queue.info': { ...QUEUE_READ, since: FEATURES.queues, args: { queue: QUEUE, ...READ_OPTIONS } },
  'queue.list': {
    ...QUEUE_READ,
    since: FEATURES.queues,
    args: {
      from: { type: 'bound', optional: true },
      limit: { ...LIMIT, defaultValue: 100 },
      ...READ_OPTIONS,
    },
  },
  'queue.dead': {
    ...QUEUE_READ,
    since: FEATURES.queues,
    args: { queue: QUEUE, from: FROM_ID, limit: { ...LIMIT, defaultValue: 100 }, ...READ_OPTIONS },
  },
  'queue.get': {
    ...QUEUE_READ,
    since: FEATURES.jobControl,
    args: { queue: QUEUE, job: ID, ...READ_OPTIONS },
  },
  'queue.jobs': {
    ...QUEUE_READ,
    since: FEATURES.jobControl,
    args: {
      queue: QUEUE,
      state: { type: 'jobState' },
      after: { type: 'bound', optional: true },
      limit: { ...LIMIT, defaultValue: 100 },
      ...READ_OPTIONS,
    },
  },
} as const;

/** Returns the error message for arguments of a publish that exclude each other, or null. */
export function findPublishConflict(args: Readonly<Record<string, unknown>>): string | null {
  const { values, delay, at, once, window, unique, replace } = args;
  if (window !== null && once === null) return 'window is how long a once key is kept; set once';
  if (delay !== null && at !== null) return 'a job has either a delay or a time; omit delay or at';
  if (replace && unique === null) return 'replace needs the key of the job to replace; set unique';
  const { length } = values as readonly unknown[];
  if (unique === null || length === 1) return null;
  return `a unique key belongs to one job, but there are ${length} values; publish each in its own step of a txn`;
}
