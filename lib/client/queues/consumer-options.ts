import { OPERATIONS } from '../../protocol/client/operations.ts';
import { describeValue } from '../../util/describe-value.ts';
import { checkArgument, checkCloseOptions, checkOptions } from '../calls/validate.ts';
import { TIMER_MS_MAX } from '../clock.ts';
import { clientError } from '../request.ts';
import type { ConsumerSpec } from './consumer.ts';
import type { JobsOptions, WorkOptions } from './types.ts';

const TTL_MS_DEFAULT = 30_000;
/** A shorter lease would run out during an ordinary write. */
const TTL = { ...OPERATIONS['lease.grant'].args.ttl, min: 100 } as const;
const CONCURRENCY = { type: 'uint', min: 1, max: 100_000 } as const;
const JOB_TIMEOUT = { type: 'uint', min: 1, max: TIMER_MS_MAX } as const;

/** Returns the deadline of `Worker.close`, or null if it has none. */
export function resolveCloseWait(options: { readonly waitMs?: number | undefined }): number | null {
  // As a listener, `close` gets the name of a signal or an event, which is not a mistake.
  if (typeof options === 'string' || options === null || options instanceof Event) return null;
  const waitMs = Math.max(0, checkCloseOptions(options));
  return options.waitMs == null || waitMs > TIMER_MS_MAX ? null : waitMs;
}

/** @param ownOption The one further option of the method. */
export function resolveConsumerOptions(
  method: string,
  queue: string,
  options: WorkOptions | JobsOptions,
  ownOption: string,
): ConsumerSpec {
  checkOptions(method, options, ['concurrency', 'ttlMs', 'onError', ownOption]);
  const onError = options.onError ?? null;
  if (onError !== null && typeof onError !== 'function') {
    const message = `onError must be a function, found ${describeValue(onError)}`;
    throw clientError(method, 'BAD_REQUEST', message);
  }
  const [concurrency, ttlMs] = [options.concurrency ?? 1, options.ttlMs ?? TTL_MS_DEFAULT];
  checkArgument(method, 'concurrency', concurrency, CONCURRENCY);
  checkArgument(method, 'ttlMs', ttlMs, TTL);
  return { queue, concurrency: Number(concurrency), ttlMs: Number(ttlMs), onError };
}

export function resolveJobTimeout({ timeoutMs }: WorkOptions): number | null {
  if (timeoutMs == null) return null;
  checkArgument('work', 'timeoutMs', timeoutMs, JOB_TIMEOUT);
  return Number(timeoutMs);
}
