/** The argument and result types of work queues. See docs/queues.md. */

import type { JobState } from '../../../protocol/client/queue-fields.ts';
import type { RepeatOptions, TxnOp } from '../../common/operations.ts';
import type { RequestOptions } from '../../common/request.ts';

export type { JobState };

/** The options of `Queue.publish`. */
export type PublishOptions = RequestOptions & {
  /** No worker gets the job until this many milliseconds have passed. */
  readonly delayMs?: number | undefined;
  /** No worker gets the job before this time, which may be in epoch milliseconds. It excludes `delayMs`. */
  readonly at?: Date | number | undefined;
  /**
   * An integer from 0 to 9. Jobs with a higher priority are delivered first.
   * @default 0
   */
  readonly priority?: number | undefined;
  /**
   * While a ready or delayed job has this key, the publish adds no job, and returns that job's ID.
   * A job gives up the key when it first starts, and a retry does not take it back.
   */
  readonly unique?: string | undefined;
  /**
   * While a ready, delayed or running job has this key, the publish adds no job, and returns that job's
   * ID. It excludes `unique`.
   */
  readonly key?: string | undefined;
  /**
   * Gives the job that has the `key` or the `unique` key the new value and options instead. A running job
   * finishes first, and then runs once more. It is the default with `repeat`.
   */
  readonly replace?: boolean | undefined;
  /** A publish with the same key within 24 hours adds no job, and returns the first one's ID. */
  readonly once?: string | undefined;
  /** Keeps the job, and runs it at each tick until it is removed. It needs a `key`, and implies `replace`. */
  readonly repeat?: RepeatOptions | undefined;
  /** Overrides the queue's setting for this job. */
  readonly maxAttempts?: number | undefined;
  /**
   * The jobs of a group run one at a time, in the order in which they became due, unless the queue has
   * `maxRunningPerGroup`. It excludes `replace`, unless the job repeats.
   */
  readonly group?: string | undefined;
};

/** The result of `Queue.publish`. */
export type PublishResult = {
  readonly id: number;
  /** False if `key`, `unique` or `once` has found an earlier job. */
  readonly added: boolean;
};

type ConsumerOptions<Value> = {
  /**
   * Called for each failed attempt, and before a job starts whose worker has crashed at least twice. It is
   * called without a job when the worker cannot reach the cluster or loses its lease. By default, errors
   * are written to standard error at a bounded rate. An error with the `code` `JOB_SUSPECT` or `NOT_STORED`
   * is a notice about a job that has not failed.
   */
  readonly onError?:
    | ((error: Error & { readonly code?: unknown }, job?: Job<Value>) => unknown)
    | undefined;
  /**
   * The most jobs that run at once.
   * @default 1
   */
  readonly concurrency?: number | undefined;
  /**
   * How long the jobs of this worker wait after it has died, in milliseconds, unless its embedded node
   * notices that sooner. It does not limit how long a job may run.
   * @default 30000
   */
  readonly ttlMs?: number | undefined;
};

/** The options of `Queue.work`. */
export type WorkOptions<Value = unknown> = ConsumerOptions<Value> & {
  /** A job that runs for longer has its signal aborted and is retried. By default there is no limit. */
  readonly timeoutMs?: number | undefined;
  /**
   * The most jobs that the worker holds beyond `concurrency`, up to 1,000. It makes short jobs much
   * faster, but no other worker can start those jobs meanwhile. A crash interrupts them even if they
   * have not started, so the worker does not prefetch a job that must never run twice or has just
   * crashed. Nor does it prefetch a job with a group, or from a queue with a limit.
   * @default 0
   */
  readonly prefetch?: number | undefined;
};

/** The options of `Queue.jobs`. */
export type JobsOptions<Value = unknown> = ConsumerOptions<Value> & {
  /** Ends the stream. The jobs that it has yielded can still be settled. */
  readonly signal?: AbortSignal | undefined;
};

/**
 * One delivery of a job. It is settled by one call of `ack`, `retry`, `snooze` or `fail`. They reject
 * with `JOB_LOST` if the job was already settled, or may have gone to another worker. So does `ack` if the
 * job was removed, whereas the others then just end the delivery.
 */
export type Job<Value = unknown> = {
  /** IDs increase, and are unique among all queues of a cluster. */
  readonly id: number;
  readonly value: Value;
  /** The number of this attempt, from 1. A delivery that ends in a shutdown or a crash does not count. */
  readonly attempt: number;
  /**
   * The number of this delivery, from 1. It also counts interruptions and snoozes, so 1 means that no
   * handler has started this run before.
   */
  readonly delivery: number;
  /**
   * The tick that this run of a repeating job serves, in epoch milliseconds. It is the same for every
   * delivery of the run, and differs between runs.
   */
  readonly tickAt?: number | undefined;
  /** The `key` with which the job was published, if any. */
  readonly key?: string | undefined;
  /** The `group` with which the job was published, if any. */
  readonly group?: string | undefined;
  /** The limit on the attempts of this job. */
  readonly maxAttempts: number;
  /** The time of the publish in epoch milliseconds. It is undefined if the stored job has no times. */
  readonly publishedAt?: number | undefined;
  /** Aborts before the job can go to another worker, and within a second after the job is removed. */
  readonly signal: AbortSignal;
  /**
   * Removes the job from the queue. The steps in `then` commit atomically with that. If one of them
   * fails, nothing changes, and the job can be settled again. A queue with `keepCompleted` keeps the job with `result`.
   */
  readonly ack: (options?: {
    readonly then?: readonly TxnOp[] | undefined;
    readonly result?: unknown;
  }) => Promise<void>;
  /**
   * Sets `progress` in the job's record to a value of up to 1,024 bytes. It need not be awaited, and the newest
   * value wins. It never rejects: the worker passes a failure to `onError`.
   * The value stays through retries, but not through a replacement or into the next tick.
   */
  readonly progress: (value: unknown) => Promise<void>;
  /**
   * Returns the job after `delayMs` or the queue's backoff. Without attempts left, it is dead. It uses
   * no attempt if `ack` has just failed with `NO_SPACE` or `QUEUE_FULL`, unless it must never run twice.
   */
  readonly retry: (options?: { readonly delayMs?: number | undefined }) => Promise<void>;
  /** Returns the job after `delayMs`, and uses no attempt. */
  readonly snooze: (delayMs: number) => Promise<void>;
  /** Makes the job a dead letter at once. `reason` is a string or an error. */
  readonly fail: (reason?: unknown) => Promise<void>;
};

/** The settings of a queue, which all clients share. */
export type QueueSettings = {
  /**
   * The number of failed attempts after which a job becomes a dead letter.
   * @default 5
   */
  readonly maxAttempts: number;
  /**
   * The limit on the size of the values of all jobs, including dead letters. It is at most 1 GiB.
   * @default 268435456
   */
  readonly maxBytes: number;
  /**
   * The delay before the first retry. It doubles with each attempt, up to an hour.
   * @default 1000
   */
  readonly backoffMs: number;
  /** The oldest dead letters beyond either limit are removed. It is absent if all are kept. */
  readonly keepDead?: { readonly count?: number | undefined; readonly ageMs?: number | undefined };
  /**
   * Keeps acknowledged jobs with their results. The oldest are removed beyond either limit, or when other
   * jobs need their space. It is absent if none are kept. Each run of a repeating job, and the run
   * of a job that was replaced meanwhile, is kept under a new ID.
   */
  readonly keepCompleted?: {
    readonly count?: number | undefined;
    readonly ageMs?: number | undefined;
  };
  /** If true, a job with one attempt runs again after an interruption, as in BullMQ. It is absent if false. */
  readonly redeliver?: boolean;
  /**
   * A period begins with a delivery, and has at most `count` deliveries to all workers together, including
   * retries. It is absent without a limit, and `null` removes it.
   */
  readonly rateLimit?: { readonly count: number; readonly periodMs: number };
  /**
   * The queue delivers no job while this many are running on all workers together. It is absent without
   * a limit, and `null` removes it.
   */
  readonly maxRunning?: number;
  /**
   * Replaces the order within each group with a limit: at most this many of its jobs have a turn. It is absent
   * while groups keep their order, and `null` removes it.
   */
  readonly maxRunningPerGroup?: number;
  /**
   * Like `rateLimit`, for each group. It does not limit jobs without a group. It is absent without a limit,
   * and `null` removes it.
   */
  readonly rateLimitPerGroup?: { readonly count: number; readonly periodMs: number };
  /**
   * The name of another queue, which gets `{ queue, id, key, group, attempts, reason, value }` for each new dead
   * letter. It is absent if there is none, and `null` removes it. `attempts` does not count crashes.
   */
  readonly deadLetterQueue?: string;
};

/** The settings of a queue, and the number of its jobs in each state. */
export type QueueInfo = QueueSettings & {
  readonly name: string;
  /** The number of jobs that wait for a worker. */
  readonly ready: number;
  /** How many of the `ready` jobs wait for their group: for a turn, or for its pause or rate limit. */
  readonly held: number;
  /** The number of jobs that workers hold. */
  readonly running: number;
  /** The number of jobs that wait for a delay or a backoff. */
  readonly delayed: number;
  /** How many of the delayed jobs wait for a retry. It is absent if none do. */
  readonly retrying?: number;
  /** Set while so many delayed jobs have become due at once that some are not ready yet. */
  readonly overdue?: boolean;
  /** The number of dead letters. */
  readonly dead: number;
  /** How many of them wait for room in the `deadLetterQueue` or the cluster. It is absent if none do. */
  readonly unforwarded?: number;
  /** The number of completed jobs that the queue keeps. `bytes` does not include them. */
  readonly completed: number;
  /** The number of ready, delayed and running jobs whose worker has crashed at least twice. */
  readonly suspects: number;
  /** The number of dead letters that crashes have caused. */
  readonly crashed: number;
  /** The number of repeating jobs. It is absent if there are none. */
  readonly repeating?: number;
  /** The size that counts against `maxBytes`. */
  readonly bytes: number;
  /** How long the oldest ready job has been ready, or 0 if there is none. */
  readonly ageMs: number;
  /** The numbers of jobs since the queue was created. */
  readonly published: number;
  readonly acknowledged: number;
  /** Whether the queue delivers no jobs, because of `pause`. */
  readonly paused: boolean;
  /** The limit that is holding ready jobs back. It is absent if none is. */
  readonly limitedBy?: 'rateLimit' | 'maxRunning' | 'rateLimitPerGroup';
};

/** A group as `Queue.groups` lists it, with the number of its jobs in each state. */
export type GroupSummary = {
  readonly group: string;
  /** The number of jobs that wait for a worker, for their turn, or for the end of a pause or of a rate limit. */
  readonly ready: number;
  /** The number of jobs that wait for a delay or a backoff. */
  readonly delayed: number;
  readonly running: number;
  /** Whether the group itself is paused. */
  readonly paused: boolean;
};

/** A group as `Queue.info` reports it. */
export type GroupInfo = GroupSummary & {
  /** The number of dead letters. */
  readonly dead: number;
  /** The limit that is holding the group's jobs back. It is absent if none is. */
  readonly limitedBy?: 'rateLimitPerGroup';
};

/**
 * A job as `Queue.get` and `Queue.list` show it. Its times are epoch milliseconds on the cluster's clock.
 * A job that was stored before times were recorded has none.
 */
export type JobRecord<Value = unknown> = {
  readonly id: number;
  readonly state: JobState;
  readonly value: Value;
  /** The number of attempts that the job has used, including one that is running. */
  readonly attempts: number;
  readonly priority: number;
  /** Describes the last failed attempt, if there was one. */
  readonly reason?: string;
  readonly key?: string;
  readonly group?: string;
  /** Set for a ready job that waits for the turn, pause or rate limit of its group, or for a removed job with its key to stop. */
  readonly held?: boolean;
  /** Set for a running job that has been removed. It is gone when its handler has ended. */
  readonly removed?: boolean;
  /** The job's own limit, or else that of its queue. */
  readonly maxAttempts?: number;
  readonly repeat?: RepeatOptions;
  /** How often a worker has crashed while running the job, if it has. */
  readonly crashes?: number;
  readonly publishedAt?: number;
  /** When a delayed job becomes ready. */
  readonly readyAt?: number;
  /** When a running or completed job was last delivered. */
  readonly startedAt?: number;
  /** The process that runs the job, as `HOST:PID`. */
  readonly worker?: string;
  /** When the job became a dead letter. */
  readonly failedAt?: number;
  /** The number of deliveries of the current run. */
  readonly deliveries?: number;
  /** How many shutdowns in a row have interrupted the job, if any have. */
  readonly shutdowns?: number;
  /** The tick that a repeating job serves or waits for, or for which its dead letter has failed. */
  readonly tickAt?: number;
  /** What a running job will be after its run, if it has been replaced. */
  readonly replacement?: { readonly value: Value; readonly repeat?: RepeatOptions };
  /** The last value that `job.progress` has reported for this run. */
  readonly progress?: unknown;
  /** When a completed job was acknowledged. */
  readonly completedAt?: number;
  /** What the handler of a completed job returned, or passed to `ack`. It is absent if that was undefined. */
  readonly result?: unknown;
  /** Why the result of a completed job could not be stored. */
  readonly resultError?: string;
};

/** A job that has used all its attempts or was failed. `reason` describes its last failure. */
export type DeadLetter<Value = unknown> = Pick<
  JobRecord,
  | 'key'
  | 'group'
  | 'maxAttempts'
  | 'crashes'
  | 'publishedAt'
  | 'failedAt'
  | 'deliveries'
  | 'shutdowns'
  | 'tickAt'
> & {
  readonly id: number;
  readonly value: Value;
  readonly attempts: number;
  readonly reason: string;
};
