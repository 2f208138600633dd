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

/** A queue name is shown in terminals, logs and metrics, so it has no control characters. */
export function isQueueName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '') return false;
  return Buffer.byteLength(name) <= QUEUE_NAME_BYTES_MAX && !/\p{Cc}/u.test(name);
}

const YEAR_MS = 31_536_000_000;
const QUEUE = { type: 'queue' } as const;
/** The database stores IDs in 48 bits. */
const ID = { type: 'uint', min: 1, max: 2 ** 48 - 1 } as const;
const DELAY = { type: 'uint', optional: true, min: 0, max: YEAR_MS } as const;
const JOB_IDS = { ...ID, type: 'ids' } as const;
const FROM_ID = { ...ID, min: 0, optional: true, defaultValue: 0 } as const;
const LIMIT = { type: 'uint', optional: true, min: 1, max: JOBS_PER_OPERATION_MAX } as const;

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
} as const;
