import { RaftmqError } from '../error.ts';
import type { Change } from '../operations.ts';
import type { WatchOptions } from '../options.ts';
import type { Arguments, RequestOptions, Result } from '../request.ts';
import { backoffMs } from '../requests/retry.ts';
import { type RecipeClock, sleep } from './clock.ts';
import type { LeaseClient } from './keep-alive-lease.ts';

/** The requests that locks, elections and registrations are built on. */
export interface RecipeRequests extends LeaseClient {
  /** The highest cluster version that a node has reported, if any has. */
  readonly clusterVersion?: number;
  request(op: string, args: Arguments, options?: RequestOptions): Promise<Result>;
  watch(options: WatchOptions): { batches(): AsyncIterable<readonly Change[]> };
}

export type RecipeEnvironment = { readonly client: RecipeRequests; readonly clock: RecipeClock };

/** The errors that an outage, a failover or an overload causes. A later attempt may succeed. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set<RaftmqError['code']>([
  'BUSY',
  'COMPACTED',
  'CONNECTION_LOST',
  'LEADERSHIP_LOST',
  'NO_LEADER',
  'NOT_LEADER',
  'NOT_READY',
  'SESSION_EXPIRED',
  'SHUTTING_DOWN',
  'TIMEOUT',
  'TOO_MANY_PENDING',
  'TRANSFERRING',
  'UNREACHABLE',
]);

export function isTransient(reason: unknown): boolean {
  return (
    reason instanceof RaftmqError &&
    TRANSIENT_CODES.has(reason.code) &&
    reason.reply.limit === undefined
  );
}

export function hasCode(reason: unknown, code: RaftmqError['code']): boolean {
  return reason instanceof RaftmqError && reason.code === code;
}

/** Waits after failed attempt number `attempt`. The client's own retries already add jitter. */
export function backOff(clock: RecipeClock, attempt: number, signal?: AbortSignal): Promise<void> {
  return sleep(clock, backoffMs(attempt, 1), signal);
}

/** Repeats an idempotent action until it succeeds, fails permanently or `signal` aborts. */
export async function retryTransient<T>(
  clock: RecipeClock,
  action: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await action();
    } catch (reason) {
      if (!isTransient(reason)) throw reason;
    }
    await backOff(clock, attempt, signal);
    signal?.throwIfAborted();
  }
}
