import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { checkArgument, checkCloseOptions, checkOptions } from '../../calls/validate.ts';
import { invalidValue } from '../../common/request.ts';
import { TIMER_MS_MAX } from '../../time/clock.ts';
import type { ConsumerSpec } from './consumer.ts';
import type { JobsOptions, WorkOptions } from './types.ts';

const TTL_MS_DEFAULT = 30_000;
/** A shorter lease would run out during an ordinary write. */
const TTL = { ...OPERATIONS['lease.grant'].args.ttl, min: 100 } as const;
const CONCURRENCY = { type: 'uint', min: 1, max: 100_000 } as const;
const PREFETCH = { type: 'uint', min: 0, max: JOBS_PER_OPERATION_MAX } as const;
const JOB_TIMEOUT = { type: 'uint', min: 1, max: TIMER_MS_MAX } as const;
const RATE_HINT = 'set it for the queue with configure({ rateLimit: { count, periodMs } })';
const HINTS = new Map([
  ['limiter', RATE_HINT],
  ['rateLimit', RATE_HINT],
  ['maxRunning', 'set it for the queue with configure({ maxRunning })'],
]);

/** Returns the deadline of `Worker.close`, or null if it has none. */
export function resolveCloseWait(options: { readonly waitMs?: number | undefined }): number | null {
  // As a listener, `close` gets the name of a signal or an event, which is not a mistake.
  if (typeof options === 'string' || options === null || options instanceof Event) return null;
  const waitMs = Math.max(0, checkCloseOptions(options));
  return options.waitMs == null || waitMs > TIMER_MS_MAX ? null : waitMs;
}

/** @param ownOption The option that the caller resolves itself. */
export function resolveConsumerOptions(
  method: string,
  queue: string,
  options: WorkOptions | JobsOptions,
  ownOption: string,
): ConsumerSpec {
  // A stream waits for each settlement to be confirmed, so it would gain nothing from prefetching.
  const names = ['concurrency', ...(method === 'work' ? ['prefetch'] : []), 'ttlMs', 'onError'];
  checkOptions(method, options, [...names, ownOption], HINTS);
  const onError = options.onError ?? null;
  if (onError !== null && typeof onError !== 'function')
    throw invalidValue(method, 'onError must be a function', onError);
  const [concurrency, ttlMs] = [options.concurrency ?? 1, options.ttlMs ?? TTL_MS_DEFAULT];
  checkArgument(method, 'concurrency', concurrency, CONCURRENCY);
  checkArgument(method, 'ttlMs', ttlMs, TTL);
  const prefetch = (options as WorkOptions).prefetch ?? 0;
  checkArgument(method, 'prefetch', prefetch, PREFETCH);
  return {
    queue,
    concurrency: Number(concurrency),
    prefetch: Number(prefetch),
    ttlMs: Number(ttlMs),
    onError,
  };
}

export function resolveJobTimeout({ timeoutMs }: WorkOptions): number | null {
  if (timeoutMs == null) return null;
  checkArgument('work', 'timeoutMs', timeoutMs, JOB_TIMEOUT);
  return Number(timeoutMs);
}
