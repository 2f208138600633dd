import type { Closure } from '../../common/closure.ts';
import type { ClientErrorReply } from '../../common/error.ts';
import type { Change, LeaseResult } from '../../common/operations.ts';
import type { WatchOptions } from '../../common/options.ts';
import type { Arguments, Result, SubmitOptions } from '../../common/request.ts';
import type { JobContext } from '../../requests/job-context.ts';
import type { ClientClock } from '../../time/clock.ts';
import type { StallReporter } from '../../time/stalls.ts';
import type { LeaseClient } from './keep-alive-lease.ts';

export type UpkeepOptions = Pick<
  SubmitOptions,
  'timeoutMs' | 'signal' | 'resendUntil' | 'onOverdue'
>;

/** The result of `lock.join` (docs/api/operations.md). */
export type JoinResult = Omit<LeaseResult, 'lease' | 'ttl'> & {
  readonly lease?: number;
  readonly ahead: readonly string[];
  readonly more: boolean;
  readonly rev: number;
};

/** The requests that locks, elections, registrations and workers are built on. */
export interface FeatureRequests extends LeaseClient {
  request(op: string, args: Arguments, options?: UpkeepOptions): Promise<Result>;
  /** Returns whether a contender with this TTL can use `lock.join`. */
  canJoinAtOnce?(ttlMs: number): boolean;
  /** Sends the queued requests without waiting for the next iteration of the event loop. */
  flushNow?(): void;
  /** Resolves when the pending transactions that acknowledge a job have ended. */
  drainAcks?(): Promise<void>;
  watch(options: WatchOptions): { batches(): AsyncIterable<readonly Change[]> };
}

/** The parts of the client on which leases, locks and queues depend. */
export type FeatureEnvironment = {
  readonly client: FeatureRequests;
  readonly clock: ClientClock;
  readonly stalls: StallReporter;
  readonly jobContext?: JobContext;
  readonly closure?: Closure;
  /** Returns the error for a cluster whose version holds all requests back, or null. */
  readonly findVersionError?: () => ClientErrorReply | null;
  /** See `Platform`. Without it, the cluster treats each lease of a worker as a process. */
  readonly processName?: string;
  readonly requestBytesMax?: number;
  /** See `Platform.omitsStackFrames`. */
  readonly omitsStackFrames?: boolean | undefined;
};
