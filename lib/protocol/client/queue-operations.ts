/** The rows of the table of operations that belong to work queues (docs/queues.md). */

import { FEATURES } from '../../raft/membership/cluster-version.ts';
import type { Raw } from '../msgpack/raw.ts';
import * as needs from './needs.ts';
import { PLAIN_READ, WRITE } from './operation-kinds.ts';
import { DELAY, DELAY_MS_MAX, EPOCH_MS_MAX, JOB_OPTIONS, QUEUE_SETTINGS } from './queue-fields.ts';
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
export const RELEASE_KINDS = ['retry', 'dead', 'unused', 'interrupted'] as const;
export type ReleaseKind = (typeof RELEASE_KINDS)[number];
export const PROGRESS_BYTES_MAX = 1024;
/** Removing or promoting a job can split a row, which costs several times as much as any other change to a job. */
export const REMOVE_IDS_MAX = 100;

/** The most jobs that the steps of one `txn` remove. */
export const TXN_REMOVALS_MAX = 128;

/** When a job repeats: at the ticks of a cron expression, or at an interval in ms. */
export type Repeat =
  { readonly cron: string; readonly timeZone: string } | { readonly every: number };

/** The limits on the dead letters or the completed jobs of a queue. Null means no limit. */
export type KeepDead = { readonly count: number | null; readonly age: number | null };

/** At most `count` deliveries in `period` ms. Both are 0 without a limit. */
export type RateLimit = { readonly count: number; readonly period: number };

/** What a worker reports for a job that it acknowledges: its result, or why that cannot be stored. */
export type JobResult = {
  readonly id: number;
  readonly value: Raw | null;
  readonly error: string | null;
};

/**
 * Removes the frames of a stack that a worker has added to a reason. Those of a stack that was passed
 * as text remain. The result is stored in notices, so this rule can never change.
 */
export function removeFrames(reason: string): string {
  return reason.replace(/(?:\n {2}at .*)+$/, '');
}

/** A queue name is shown in terminals, logs and metrics, so it has no control characters. */
export function isQueueName(name: unknown): name is string {
  if (typeof name !== 'string' || name === '') return false;
  return Buffer.byteLength(name) <= QUEUE_NAME_BYTES_MAX && !/\p{Cc}/u.test(name);
}

/** It covers a schedule for the 29th of February, whose ticks can be eight years apart. */
export const ONCE_WINDOW_MS_MAX = 10 * DELAY_MS_MAX;

const QUEUE = { type: 'queue' } as const;
/** The database stores IDs in 48 bits. */
const ID = { type: 'uint', min: 1, max: 2 ** 48 - 1 } as const;
const JOB_IDS = { ...ID, type: 'ids' } as const;
const FROM_ID = { ...ID, min: 0, optional: true, defaultValue: 0 } as const;
const LIMIT = { type: 'uint', optional: true, min: 1, max: JOBS_PER_OPERATION_MAX } as const;
const PAGE_LIMIT = { ...LIMIT, defaultValue: 100 } as const;
const PAGE_OF_NAMES = { from: { type: 'bound', optional: true }, limit: PAGE_LIMIT } as const;
const NEW_OPTION = { optional: true, since: FEATURES.jobControl } as const;
const JOB_KEY = { type: 'key', optional: true, since: FEATURES.jobKeys } as const;
const SCHEDULE_OPTION = { optional: true, since: FEATURES.runTicks } as const;
const HISTORY_OPTION = { optional: true, since: FEATURES.jobHistory } as const;
const ONE_GROUP = { type: 'key', optional: true, since: FEATURES.groupIndex } as const;
export const WAIT = {
  type: 'uint',
  optional: true,
  min: 0,
  max: 600_000,
  defaultValue: 0,
} as const;
const TAKE_OPTION = { optional: true, since: FEATURES.crashCount } as const;
/** An argument that the gateway adds to the request of a caller. */
export const GATEWAY_OPTION = {
  optional: true,
  since: FEATURES.owners,
  notOverHttp: true,
  notInLibrary: true,
} as const;
export const OWNER = { ...ID, ...GATEWAY_OPTION } as const;

export const JOB_RESULT_FIELDS = {
  id: ID,
  value: { type: 'value', optional: true },
  error: { type: 'reason', optional: true },
} as const;
/** One key or group for each value of a publish, or nil for a job that has none. */
const LABELS = { type: 'labels', optional: true, since: FEATURES.jobLabels } as const;

const PAUSED_GROUP = { ...JOB_KEY, since: FEATURES.groupLimits, isSelector: true } as const;

const { delay, once, ...NEWER_JOB_OPTIONS } = JOB_OPTIONS;

const QUEUE_WRITE = { ...WRITE, touches: 'queues', renewsTtl: false } as const;
/** These writes record when a job becomes ready, so log time must be current. */
const TIMED_WRITE = { ...QUEUE_WRITE, renewsTtl: true } as const;
const SETTLEMENT = { settlesJobs: true, isUpkeep: true } as const;
const QUEUE_READ = { ...PLAIN_READ, touches: 'queues' } as const;
const INSPECTION = { ...QUEUE_READ, needs: needs.manages } as const;
const MANAGEMENT = { needs: needs.manages, mayGrow: false, isAudited: true } as const;
const BY_LEADER = { needs: null, role: 'admin', mayGrow: false } as const;

export const QUEUE_OPERATIONS = {
  'queue.publish': {
    ...TIMED_WRITE,
    needs: needs.publishes,
    since: FEATURES.queues,
    mayGrow: true,
    amplification: 'low',
    isStep: true,
    args: {
      queue: QUEUE,
      values: { type: 'values' },
      delay,
      once,
      window: { ...NEW_OPTION, type: 'uint', min: 1, max: ONCE_WINDOW_MS_MAX },
      ...NEWER_JOB_OPTIONS,
      keys: LABELS,
      groups: LABELS,
      owner: OWNER,
    },
  },
  'queue.take': {
    ...QUEUE_WRITE,
    needs: needs.works,
    since: FEATURES.queues,
    mayGrow: false,
    isRepeatable: true,
    canWait: true,
    args: {
      queue: QUEUE,
      lease: { ...ID, max: Number.MAX_SAFE_INTEGER },
      limit: { ...LIMIT, defaultValue: 1 },
      wait: WAIT,
      serial: { ...ID, optional: true },
      // The name of a worker is shown in the same places as that of a queue.
      worker: { ...TAKE_OPTION, type: 'queue' },
      prefetch: { ...LIMIT, ...TAKE_OPTION, min: 0, defaultValue: 0 },
    },
  },
  'queue.ack': {
    ...QUEUE_WRITE,
    ...SETTLEMENT,
    needs: needs.works,
    since: FEATURES.queues,
    mayGrow: false,
    isStep: true,
    args: {
      queue: QUEUE,
      claim: ID,
      ids: JOB_IDS,
      results: { ...HISTORY_OPTION, type: 'jobResults', fields: JOB_RESULT_FIELDS },
      // The leader sets it if there is no space (lib/server/admission/job-history.ts).
      noRecord: { ...HISTORY_OPTION, type: 'boolean', notOverHttp: true, notInLibrary: true },
    },
  },
  'queue.progress': {
    ...QUEUE_WRITE,
    needs: needs.works,
    since: FEATURES.jobHistory,
    mayGrow: true,
    isRepeatable: true,
    args: {
      queue: QUEUE,
      claim: ID,
      job: ID,
      value: { type: 'value' },
      serial: { ...ID, optional: true },
    },
  },
  'queue.release': {
    ...TIMED_WRITE,
    ...SETTLEMENT,
    needs: needs.works,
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
      undelivered: { ...GATEWAY_OPTION, type: 'boolean' },
    },
  },
  'queue.configure': {
    ...QUEUE_WRITE,
    needs: needs.configures,
    since: FEATURES.queues,
    mayGrow: true,
    amplification: 'low',
    isIdempotent: true,
    args: { queue: QUEUE, ...QUEUE_SETTINGS, owner: OWNER },
    isAudited: true,
  },
  'queue.retry': {
    ...TIMED_WRITE,
    ...MANAGEMENT,
    since: FEATURES.queues,
    args: {
      queue: QUEUE,
      ids: { ...JOB_IDS, optional: true, isSelector: true },
      from: FROM_ID,
      group: { ...ONE_GROUP, isSelector: true },
    },
  },
  'queue.promote': {
    ...TIMED_WRITE,
    ...MANAGEMENT,
    since: FEATURES.queueLimits,
    args: { queue: QUEUE, ids: JOB_IDS },
  },
  'queue.purge': {
    ...QUEUE_WRITE,
    ...MANAGEMENT,
    since: FEATURES.queues,
    args: {
      queue: QUEUE,
      state: { ...NEW_OPTION, type: 'jobState', isSelector: true },
      keepRepeating: { ...SCHEDULE_OPTION, type: 'boolean' },
      after: { ...SCHEDULE_OPTION, type: 'bound' },
      group: { ...ONE_GROUP, isSelector: true },
    },
  },
  'queue.remove': {
    ...QUEUE_WRITE,
    ...MANAGEMENT,
    since: FEATURES.jobControl,
    isStep: true,
    stepSince: FEATURES.jobKeys,
    args: { queue: QUEUE, ids: { ...JOB_IDS, optional: true }, key: JOB_KEY },
  },
  /** The leader logs the ticks that it has computed for repeating jobs (lib/kv/queues/repeat/repetition.ts). */
  'queue.plan': {
    ...QUEUE_WRITE,
    ...BY_LEADER,
    since: FEATURES.jobKeys,
    isIdempotent: true,
    args: { serials: JOB_IDS, times: { ...JOB_IDS, max: EPOCH_MS_MAX } },
  },
  /** The leader removes completed jobs whose space a write needs (lib/server/admission/job-history.ts). */
  'queue.trim': {
    ...QUEUE_WRITE,
    ...BY_LEADER,
    since: FEATURES.jobHistory,
    args: { queue: QUEUE, keep: { ...ID, min: 0 } },
  },
  /** The leader logs how much space the notices of dead letters may take (lib/server/queues/notice-room.ts). */
  'queue.forward': {
    ...TIMED_WRITE,
    ...BY_LEADER,
    since: FEATURES.deadLetterQueues,
    args: {
      room: { ...ID, min: 0 },
      bytesMax: { ...ID, optional: true },
      queues: { ...LABELS, since: FEATURES.waitingNotices },
    },
  },
  'queue.pause': {
    ...TIMED_WRITE,
    needs: needs.pauses,
    since: FEATURES.jobControl,
    // An operator must be able to stop the workers on a full disk. The queues and their jobs bound the growth.
    mayGrow: false,
    isIdempotent: true,
    args: {
      queue: QUEUE,
      group: PAUSED_GROUP,
      for: { ...DELAY, since: FEATURES.groupLimits, libraryName: 'forMs', isSelector: true },
      owner: OWNER,
    },
    isAudited: true,
  },
  'queue.resume': {
    ...QUEUE_WRITE,
    ...MANAGEMENT,
    since: FEATURES.jobControl,
    isIdempotent: true,
    args: { queue: QUEUE, group: PAUSED_GROUP },
  },
  'queue.delete': {
    ...QUEUE_WRITE,
    ...MANAGEMENT,
    since: FEATURES.queues,
    args: { queue: QUEUE },
  },
  'queue.info': {
    ...INSPECTION,
    since: FEATURES.queues,
    args: { queue: QUEUE, group: ONE_GROUP, ...READ_OPTIONS },
  },
  'queue.groups': {
    ...INSPECTION,
    since: FEATURES.groupIndex,
    args: {
      queue: QUEUE,
      prefix: { type: 'bound', optional: true },
      ...PAGE_OF_NAMES,
      ...READ_OPTIONS,
    },
  },
  'queue.list': {
    ...QUEUE_READ,
    needs: needs.managesEverything,
    since: FEATURES.queues,
    args: { ...PAGE_OF_NAMES, ...READ_OPTIONS },
  },
  'queue.dead': {
    ...INSPECTION,
    since: FEATURES.queues,
    args: { queue: QUEUE, from: FROM_ID, limit: PAGE_LIMIT, group: ONE_GROUP, ...READ_OPTIONS },
  },
  'queue.get': {
    ...INSPECTION,
    since: FEATURES.jobControl,
    args: { queue: QUEUE, job: { ...ID, optional: true }, key: JOB_KEY, ...READ_OPTIONS },
  },
  'queue.result': {
    ...INSPECTION,
    since: FEATURES.jobHistory,
    canWait: true,
    args: { queue: QUEUE, job: ID, wait: WAIT, ...READ_OPTIONS },
  },
  'queue.lost': {
    ...QUEUE_READ,
    needs: needs.works,
    since: FEATURES.jobRemoval,
    canWait: true,
    args: {
      queue: QUEUE,
      lease: { ...ID, max: Number.MAX_SAFE_INTEGER },
      ids: { ...JOB_IDS, optional: true },
      removals: { ...ID, min: 0, optional: true, notOverHttp: true },
      wait: WAIT,
      ...READ_OPTIONS,
    },
  },
  'queue.jobs': {
    ...INSPECTION,
    since: FEATURES.jobControl,
    args: {
      queue: QUEUE,
      state: { type: 'jobState', optional: true },
      after: { type: 'bound', optional: true },
      limit: PAGE_LIMIT,
      repeating: { ...SCHEDULE_OPTION, type: 'boolean' },
      reverse: { ...SCHEDULE_OPTION, type: 'boolean' },
      offset: { ...FROM_ID, ...HISTORY_OPTION },
      group: { type: 'key', optional: true, since: FEATURES.jobGroups },
      newestFirst: { type: 'boolean', optional: true, since: FEATURES.newestFailures },
      ...READ_OPTIONS,
    },
  },
} as const;

/**
 * Returns whether a job that may have started can return to its queue without the application asking
 * for that. Nodes, workers and the gateway all ask this first, whatever has interrupted the job.
 */
export function mayRunAgain(maxAttempts: number, redeliver: boolean): boolean {
  return maxAttempts > 1 || redeliver;
}
