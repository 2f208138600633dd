import type { ParsedOperation } from '../protocol/client/operations.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';

/** What a node needs to know about the work queues of its database, apart from their operations. */
export interface QueueHooks {
  /**
   * The queues that the last call of `apply` gave a ready job or took a job from, each with the
   * leases whose outlook it changed.
   */
  readonly activity: ReadonlyMap<string, ReadonlySet<number>>;
  /** The number of queues. */
  readonly count: number;
  /** Whether any delayed job waits for a time on the wall clock. */
  readonly hasWallDeadlines: boolean;
  /** Returns whether the database uses the wall clock, and its estimate is too far from `wallMs`. */
  isWallClockStale(wallMs: number): boolean;
  /** Returns the number of jobs that can be delivered, and how many of them are isolated. */
  countReady(queue: string): { readonly ready: number; readonly isolated: number };
  /** Predicts how a take would be applied now. */
  previewTake(take: ParsedOperation<'queue.take'>): TakePreview;
  /** Returns the jobs that a claim still holds, with their values. */
  readClaim(queue: string, claim: number): readonly DeliveredJob[];
  /** Returns up to `limit` queues in the order of their names, starting at `from`. */
  list(from: string, limit: number): readonly QueueSummary[];
}

/**
 * - `decided`: the result does not depend on the ready jobs, as for a repeat or an expired lease;
 * - `any`: the lease may get one isolated job, and ordinary jobs besides;
 * - `ordinary`: the lease may get only jobs that are not isolated;
 * - `isolated`: the lease gets one isolated job, and nothing besides;
 * - `none`: the lease gets no job until it has settled those that it holds.
 */
export type TakePreview = 'decided' | 'any' | 'ordinary' | 'isolated' | 'none';

export type DeliveredJob = { readonly id: number; readonly attempt: number; readonly value: Raw };

/** The state of a queue, as `queue.info` reports it (docs/protocol.md). */
export type QueueSummary = {
  readonly queue: string;
  readonly ready: number;
  readonly running: number;
  readonly delayed: number;
  readonly dead: number;
  readonly bytes: number;
  /** The time in ms for which the oldest ready job has been ready, or 0 if there is none. */
  readonly age: number;
  /** The totals since the queue was created. */
  readonly published: number;
  readonly acknowledged: number;
  readonly maxAttempts: number;
  readonly maxBytes: number;
  readonly backoff: number;
  readonly paused: boolean;
};
