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
  /** Returns the number of ready jobs, and how many of them are delivered one per lease. */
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
 * - `any`: the lease may get any ready job;
 * - `ordinary`: the lease holds an isolated job, so it gets no second one.
 */
export type TakePreview = 'decided' | 'any' | 'ordinary';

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
};
