import type { ParsedOperation, Step } from '../protocol/client/operations.ts';
import type { QueueSummary, TakenJob } from '../protocol/client/queue-fields.ts';
import type { ErrorReply } from '../protocol/client/request.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';

/** What a node needs to know about the work queues of its database, apart from their operations. */
export interface QueueHooks {
  /**
   * The queues that the last call of `apply` gave a ready job or took a job from, each with the
   * leases whose outlook it changed.
   */
  readonly activity: ReadonlyMap<string, ReadonlySet<number>>;
  /** The jobs that the last call of `apply` delayed after an interruption, or ended after a crash. */
  readonly interruptions: readonly InterruptionReport[];
  /** @internal The leases whose jobs the last call of `apply` removed. */
  readonly leasesWithRemovals: ReadonlySet<number>;
  /** @internal */
  readonly history: HistoryHooks;
  /** @internal */
  readonly notices: NoticeHooks;
  /** The number of queues. */
  readonly count: number;
  /** @internal */
  readonly sizes: JobSizes;
  /** @internal Returns whether a queue that uses groups has a delayed job that is due within `ms`. */
  hasGroupsDueWithin(ms: number): boolean;
  /** Returns the number of jobs that can be delivered, and how many of them are isolated. */
  countReady(queue: string): { readonly ready: number; readonly isolated: number };
  /** @internal Returns whether an acknowledgement may make a held job of the queue ready. */
  mayPassTurns(queue: string): boolean;
  /** @internal Predicts how many held jobs get the turns that an acknowledgement ends. */
  countPassedTurns(ack: ParsedOperation<'queue.ack'>): number;
  /** @internal Returns what the limits of a queue allow now, or null if it has none. */
  findAllowance(queue: string): Allowance | null;
  /** Returns whether a lease belongs to a caller of the HTTP gateway. */
  hasOwner(lease: number): boolean;
  /** Predicts how a take would be applied now. */
  previewTake(take: ParsedOperation<'queue.take'>): TakePreview;
  /** Returns the jobs that a claim still holds, with their values. */
  readClaim(queue: string, claim: number): readonly TakenJob<Raw>[];
  /** Returns the setting of a queue for the reply to a take, or null below cluster version 7. */
  findMaxAttempts(queue: string): number | null;
  redelivers(queue: string): boolean;
  /** The number of repeating jobs that wait for the leader to compute their next tick. */
  readonly unplannedCount: number;
  isUnplanned(serial: number): boolean;
  /** Returns up to `limit` of those jobs in the order of their serials, starting at `from`. */
  listUnplanned(from: number, limit: number): readonly UnplannedTick[];
  /** Returns up to `limit` queues in the order of their names, starting at `from`. */
  list(from: string, limit: number): readonly QueueSummary[];
}

/** @internal The state of a queue's `rateLimit` and `maxRunning`. */
export type Allowance = {
  /** The number of jobs that the queue may deliver now, and the most that this can ever be. */
  readonly jobs: number;
  readonly jobsMax: number;
  /** The time until the rate limit allows another delivery, or 0. */
  readonly waitMs: number;
  readonly hasRateLimit: boolean;
};

/** @internal What a node needs to know about completed jobs. */
export type HistoryHooks = {
  /** Whether any queue has `keepCompleted`. */
  readonly isUsed: boolean;
  /** The size of the completed jobs of all queues, as it counts against the quota. */
  readonly bytes: number;
  readonly awaited: JobObserver;
  isKeptBy(queue: string): boolean;
  /** Returns the most that the records of an acknowledgement add to the stored data, besides its results. */
  measureRecords(ack: Step<'queue.ack'>): number;
  /** Returns the queue whose completed jobs take the most space, or null while `queue.trim` has work left. */
  findLargest(): { readonly name: string; readonly completed: number } | null;
};

/** @internal What the leader needs to know about the notices of dead letters. */
export type NoticeHooks = {
  /** Whether any queue has `deadLetterQueue` or an unforwarded letter. */
  readonly isUsed: boolean;
  readonly hasUnforwarded: boolean;
  /** The space that new notices may take. It is infinite until a leader has limited it. */
  readonly room: number;
  /** The number of times that `queue.forward` was applied since the database was opened. */
  readonly updates: number;
  isWaiting(queue: string): boolean;
  scanUnforwarded(limits: NoticeLimits, wallMs: number): NoticeScan;
};

/** @internal The space that notices may take together, and the size above which one could never fit. */
export type NoticeLimits = { readonly room: number; readonly bytesMax: number | null };

/** @internal What a notice lacks: room in the other queue, space in the cluster, or a place for a new queue. */
export type NoticeObstacle = 'maxBytes' | 'space' | 'queues';

/** @internal The queues with unforwarded letters. `isPartial` is set if some have not been examined. */
export type NoticeScan = {
  readonly fitting: readonly string[];
  readonly blocked: Readonly<Partial<Record<NoticeObstacle, Unforwarded>>>;
  /** The names of their dead letter queues. */
  readonly targets: { has(name: string): boolean };
  readonly isPartial: boolean;
};

/** @internal The letters of the first queue that meets an obstacle, and the number of all such queues. */
export type Unforwarded = {
  readonly queue: string;
  readonly target: string;
  readonly count: number;
  queues: number;
};

/** @internal Reports how the given jobs end. */
export type JobObserver = {
  add(queue: string, id: number): void;
  delete(id: number): void;
  /** The jobs that have ended, until they are passed to `delete`. */
  readonly ended: ReadonlyMap<number, ResultReply>;
};

/** @internal The reply to `queue.result`. */
export type ResultReply =
  { readonly ok: true; readonly completed: boolean; readonly value?: Raw } | ErrorReply;

/** @internal The space of jobs in bytes, as the quota counts it. */
export type JobSizes = {
  readonly stored: number;
  /** The space that the running jobs will free if they finish, and their number. */
  readonly running: number;
  readonly runningCount: number;
  /** The totals of the jobs that have stopped running, and finished, since the database was opened. */
  readonly ended: number;
  readonly finished: number;
};

/**
 * - `decided`: the result does not depend on the ready jobs, as for a repeat or an expired lease;
 * - `any`: the lease may get one isolated job, and ordinary jobs besides;
 * - `ordinary`: the lease may get only jobs that are not isolated;
 * - `isolated`: the lease gets one isolated job, and nothing besides, as at cluster version 6;
 * - `none`: the queue is paused, or at version 6 the lease must first settle the jobs that it holds.
 */
export type TakePreview = 'decided' | 'any' | 'ordinary' | 'isolated' | 'none';

export type InterruptionReport = {
  /** The term of the log entry. */
  readonly term: number;
  readonly queue: string;
  readonly id: number;
} & ({ readonly crashes: number; readonly isDead: boolean } | { readonly shutdowns: number });

/** A repeating job that needs the first tick of its expression after `afterMs`. */
export type UnplannedTick = {
  readonly serial: number;
  readonly queue: string;
  readonly key: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly afterMs: number;
  /** Set if the job can continue without this tick, for example because it has a new expression. */
  readonly isOptional?: true;
};
