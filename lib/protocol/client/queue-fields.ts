/**
 * Declares the settings of a queue, the options of a job, and the fields of the replies about both.
 * The table of operations, the client, the commands, the gateway and the dashboard derive their names
 * and types from these rows. test/unit/client/queue-types.ts compares the documented types with them.
 *
 * Messages and the OpenAPI document list the rows in this order. The dashboard uses the types in a
 * browser, so this file must not depend on Node.js.
 */
import { FEATURES } from '../../raft/membership/cluster-version.ts';
import type { ReplyOf } from './field-spec.ts';

export const JOB_STATES = ['ready', 'delayed', 'running', 'dead', 'completed'] as const;
export type JobState = (typeof JOB_STATES)[number];
export const PRIORITY_MAX = 9;
/** The longest delay is a year. */
export const DELAY_MS_MAX = 31_536_000_000;
/** The latest time in epoch milliseconds, in the year 4199. A row stores it with a margin in 48 bits. */
export const EPOCH_MS_MAX = 2 ** 46;

const UINT = { type: 'uint', optional: true } as const;
const KEY = { type: 'key', optional: true } as const;
const BOOLEAN = { type: 'boolean', optional: true } as const;
export const DELAY = { ...UINT, min: 0, max: DELAY_MS_MAX } as const;
const MAX_ATTEMPTS = { ...UINT, min: 1, max: 10_000 } as const;

export const REPEAT_FIELDS = {
  cron: {
    ...KEY,
    flag: ['cron', 'EXPRESSION'],
    help: "with --key, run the job at each tick, such as '0 6 * * 1-5'",
  },
  timeZone: {
    ...KEY,
    flag: ['time-zone', 'ZONE'],
    help: 'the time zone of --cron, such as Europe/Berlin (default: UTC)',
  },
  every: {
    ...DELAY,
    min: 1,
    libraryName: 'everyMs',
    flag: ['every', 'MS'],
    help: 'with --key, run the job at this interval',
  },
} as const;

export const KEEP_DEAD_FIELDS = {
  count: { ...UINT, min: 0, max: 2 ** 32 },
  age: { ...DELAY, max: 10 * DELAY_MS_MAX, libraryName: 'ageMs' },
} as const;

export const RATE_LIMIT_FIELDS = {
  count: {
    ...UINT,
    min: 1,
    max: 2 ** 32,
    isAlwaysSet: true,
    flag: ['rate-limit', 'N', 'none'],
    help: 'deliver at most N jobs of QUEUE in each --rate-period; none removes the limit',
  },
  period: {
    ...DELAY,
    min: 1,
    isAlwaysSet: true,
    libraryName: 'periodMs',
    flag: ['rate-period', 'MS'],
    help: 'the period of --rate-limit',
  },
} as const;

/** Declares a setting that limits the number and the age of the jobs that a queue keeps. */
function declareRetention(flag: string, countHelp: string, ageHelp: string) {
  const count = { ...KEEP_DEAD_FIELDS.count, flag: [flag, 'N', 'all'], help: countHelp } as const;
  const age = { ...KEEP_DEAD_FIELDS.age, flag: [`${flag}-age`, 'MS'], help: ageHelp } as const;
  return { type: 'keepDead', optional: true, fields: { count, age } } as const;
}

/** The settings of a queue. Each is an argument of `queue.configure`, and a field of `queue.info`. */
export const QUEUE_SETTINGS = {
  maxAttempts: {
    ...MAX_ATTEMPTS,
    isAlwaysSet: true,
    flag: ['max-attempts', 'N'],
    help: 'set the number of failed attempts after which a job of QUEUE is a dead letter',
  },
  maxBytes: {
    ...UINT,
    min: 1,
    max: 2 ** 30,
    isAlwaysSet: true,
    flag: ['max-bytes', 'BYTES'],
    help: 'set the limit on the total size of the values in QUEUE',
  },
  backoff: {
    ...DELAY,
    isAlwaysSet: true,
    libraryName: 'backoffMs',
    flag: ['backoff', 'MS'],
    help: 'set the delay before the first retry in QUEUE, which doubles with each attempt',
  },
  keepDead: {
    ...declareRetention(
      'keep-dead',
      'keep only the newest N dead letters of QUEUE, or all; without --keep-dead-age, of any age',
      'keep the dead letters of QUEUE for this time; without --keep-dead, any number of them',
    ),
    since: FEATURES.jobTimes,
    removal: {},
  },
  keepCompleted: {
    ...declareRetention(
      'keep-completed',
      'keep the newest N completed jobs of QUEUE with their results, or all; 0 keeps none',
      'keep the completed jobs of QUEUE for this time; without --keep-completed, any number of them',
    ),
    since: FEATURES.jobHistory,
    removal: { count: 0 },
  },
  redeliver: {
    ...BOOLEAN,
    since: FEATURES.deliveries,
    flag: ['redeliver', null],
    help: 'let a job of QUEUE that has one attempt run again after a crash or a shutdown',
  },
  rateLimit: {
    type: 'rateLimit',
    optional: true,
    since: FEATURES.queueLimits,
    removal: {},
    fields: RATE_LIMIT_FIELDS,
  },
  maxRunning: {
    ...UINT,
    min: 0,
    max: 2 ** 32,
    since: FEATURES.queueLimits,
    removal: 0,
    flag: ['max-running', 'N', 'none'],
    help: 'run at most N jobs of QUEUE at once, on all workers together; none removes the limit',
  },
  maxRunningPerGroup: {
    ...UINT,
    min: 0,
    max: 2 ** 32,
    since: FEATURES.jobGroups,
    removal: 0,
    flag: ['max-running-per-group', 'N', 'none'],
    help: 'run up to N jobs of each group at once; none runs them one at a time, in order',
  },
  rateLimitPerGroup: {
    type: 'rateLimit',
    optional: true,
    since: FEATURES.groupLimits,
    removal: {},
    fields: {
      count: {
        ...RATE_LIMIT_FIELDS.count,
        flag: ['rate-limit-per-group', 'N', 'none'],
        help: 'deliver at most N jobs of each group in each --rate-period-per-group; none removes the limit',
      },
      period: {
        ...RATE_LIMIT_FIELDS.period,
        flag: ['rate-period-per-group', 'MS'],
        help: 'the period of --rate-limit-per-group',
      },
    },
  },
  deadLetterQueue: {
    type: 'queue',
    optional: true,
    since: FEATURES.deadLetterQueues,
    removal: '',
    flag: ['dead-letter-queue', 'NAME', 'none'],
    help: 'publish a notice to the queue NAME for each new dead letter of QUEUE; none ends that',
  },
} as const;

/** The options of a job. Each is an argument of `queue.publish`. */
export const JOB_OPTIONS = {
  delay: {
    ...DELAY,
    libraryName: 'delayMs',
    flag: ['delay', 'MS'],
    help: 'let no worker have the jobs until this time has passed (default: 0)',
  },
  at: {
    ...UINT,
    min: 0,
    max: EPOCH_MS_MAX,
    since: FEATURES.jobControl,
    flag: ['at', 'TIME'],
    help: 'let no worker have the jobs before this time, such as 2030-01-31T09:00Z',
  },
  priority: {
    ...UINT,
    min: 0,
    max: PRIORITY_MAX,
    defaultValue: 0,
    since: FEATURES.jobControl,
    flag: ['priority', 'N'],
    help: 'from 0 to 9; higher goes first (default: 0)',
  },
  once: {
    ...KEY,
    flag: ['once', 'KEY'],
    help: 'add no job if KEY was used in the last 24 hours; a piped line is recognized by its value',
  },
  unique: {
    ...KEY,
    since: FEATURES.jobControl,
    flag: ['unique', 'KEY'],
    help: 'with VALUE, add no job while a ready or delayed one has KEY',
  },
  replace: {
    ...BOOLEAN,
    since: FEATURES.jobControl,
    flag: ['replace', null],
    help: 'with --key or --unique, give that job the new value and options; --cron and --every imply it',
  },
  key: {
    ...KEY,
    since: FEATURES.jobKeys,
    flag: ['key', 'KEY'],
    help: 'with VALUE, add no job while a ready, delayed or running one has KEY',
  },
  repeat: { type: 'repeat', optional: true, since: FEATURES.jobKeys, fields: REPEAT_FIELDS },
  maxAttempts: {
    ...MAX_ATTEMPTS,
    since: FEATURES.jobTimes,
    flag: ['max-attempts', 'N'],
    help: 'the number of failed attempts after which a job is a dead letter (default: that of QUEUE)',
  },
  group: {
    ...KEY,
    since: FEATURES.jobGroups,
    flag: ['group', 'NAME'],
    help: 'run the jobs of the group NAME one at a time, in order',
  },
} as const;

const INTEGER = { type: 'uint', isAlwaysSet: true } as const;
const TEXT = { type: 'string' } as const;
const VALUE = { type: 'value' } as const;
const REPEAT = { type: 'repeat' } as const;

/** The state of a queue, as `queue.info` and `queue.list` report it (docs/api/operations.md). */
export const QUEUE_SUMMARY = {
  queue: { ...TEXT, isAlwaysSet: true, libraryName: 'name' },
  ready: INTEGER,
  running: INTEGER,
  delayed: INTEGER,
  dead: INTEGER,
  bytes: INTEGER,
  /** The time in ms for which the oldest ready job has been ready, or 0 if there is none. */
  age: { ...INTEGER, libraryName: 'ageMs' },
  /** The totals since the queue was created. */
  published: INTEGER,
  acknowledged: INTEGER,
  suspects: { ...UINT, defaultValue: 0 },
  crashed: { ...UINT, defaultValue: 0 },
  repeating: UINT,
  /** It exists only while the queue keeps completed jobs. */
  completed: { ...UINT, defaultValue: 0 },
  /** The part of `ready` that waits for a turn in its group. */
  held: { ...UINT, defaultValue: 0 },
  /** The dead letters whose notices wait for room. It exists only while there are any. */
  unforwarded: UINT,
  /** The part of `delayed` that waits for a retry. It exists only while there is any. */
  retrying: UINT,
  /** It exists only while delayed jobs are due, and wait for the entries that make them ready. */
  overdue: BOOLEAN,
  ...QUEUE_SETTINGS,
  paused: { ...BOOLEAN, isAlwaysSet: true, defaultValue: false },
  /** The limit that is holding ready jobs back, if any. */
  limitedBy: { type: 'limit' },
} as const;

/** A group as `queue.groups` lists it. `ready` includes the held jobs. */
export const GROUP_SUMMARY = {
  group: { ...TEXT, isAlwaysSet: true },
  ready: INTEGER,
  delayed: INTEGER,
  running: INTEGER,
  paused: { ...BOOLEAN, isAlwaysSet: true },
} as const;

/** A group as `queue.info` reports it. */
export const GROUP_INFO = {
  ...GROUP_SUMMARY,
  dead: INTEGER,
  limitedBy: QUEUE_SUMMARY.limitedBy,
} as const;

/**
 * The fields that every reply about a job can have. The rules in lib/kv/stored-entries omit the
 * optional fields of these tables below the cluster version that introduced them.
 */
const JOB = {
  id: INTEGER,
  value: { ...VALUE, isAlwaysSet: true },
  key: TEXT,
  group: TEXT,
  /** A take reports it only if the job has a limit of its own. */
  maxAttempts: UINT,
  crashes: UINT,
  publishedAt: UINT,
  tickAt: UINT,
} as const;
const STORED_JOB = {
  ...JOB,
  attempts: INTEGER,
  deliveries: UINT,
  shutdowns: UINT,
  failedAt: UINT,
} as const;

/** A job as `queue.take` delivers it. */
export const TAKEN_JOB = { ...JOB, attempt: INTEGER, delivery: UINT } as const;

/** A job as `queue.dead` lists it. */
export const DEAD_LETTER = { ...STORED_JOB, reason: { ...TEXT, isAlwaysSet: true } } as const;

/** A job as `queue.get` and `queue.jobs` show it. */
export const JOB_RECORD = {
  ...STORED_JOB,
  state: { type: 'jobState', isAlwaysSet: true },
  priority: INTEGER,
  held: BOOLEAN,
  removed: BOOLEAN,
  readyAt: UINT,
  startedAt: UINT,
  completedAt: UINT,
  result: VALUE,
  resultError: TEXT,
  progress: VALUE,
  reason: TEXT,
  worker: TEXT,
  repeat: REPEAT,
  replacement: { type: 'map', fields: { value: JOB.value, repeat: REPEAT } },
} as const;

/** When a job repeats: at the ticks of a cron expression, or at an interval in ms. */
export type WireRepeat =
  { readonly cron: string; readonly timeZone?: string | undefined } | { readonly every: number };

/** The types of the fields that are not maps or strings. `Value` is a value of the application. */
export type QueueFieldTypes<Value> = {
  readonly uint: number;
  readonly boolean: boolean;
  readonly value: Value;
  readonly jobState: JobState;
  readonly repeat: WireRepeat;
  readonly limit: 'rateLimit' | 'maxRunning' | 'rateLimitPerGroup';
};

export type WireSettings = ReplyOf<typeof QUEUE_SETTINGS, QueueFieldTypes<never>>;
export type WireOptions = ReplyOf<typeof JOB_OPTIONS, QueueFieldTypes<never>>;
export type QueueSummary = ReplyOf<typeof QUEUE_SUMMARY, QueueFieldTypes<never>>;
export type WireGroup = ReplyOf<typeof GROUP_INFO, QueueFieldTypes<never>>;
export type TakenJob<Value = unknown> = ReplyOf<typeof TAKEN_JOB, QueueFieldTypes<Value>>;
export type WireRecord<Value = unknown> = ReplyOf<typeof JOB_RECORD, QueueFieldTypes<Value>>;
