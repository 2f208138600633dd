import { OPERATIONS } from '../../protocol/client/operations.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../calls/validate.ts';
import { TIMER_MS_MAX } from '../clock.ts';
import { clientError, isTimeout, TIMEOUT_RANGE } from '../request.ts';
import type { ConsumerSpec } from './consumer.ts';
import type { JobsOptions, PublishOptions, WorkOptions } from './types.ts';

const PUBLISH_OPTIONS = ['delayMs', 'once', ...REQUEST_OPTIONS];
const TTL_MS_DEFAULT = 30_000;
/** A shorter lease would run out during an ordinary write. */
const TTL = { ...OPERATIONS['lease.grant'].args.ttl, min: 100 } as const;
const CONCURRENCY = { type: 'uint', min: 1, max: 100_000 } as const;
const JOB_TIMEOUT = { type: 'uint', min: 1, max: TIMER_MS_MAX } as const;

/** @throws {RaftmqError} With code `BAD_REQUEST`, as do the other functions of this file. */
export function checkPublishOptions(options: PublishOptions): void {
  const op = 'queue.publish';
  checkOptions(op, options, PUBLISH_OPTIONS);
  const { delayMs, once, timeoutMs } = options;
  if (delayMs != null) checkArgument(op, 'delayMs', delayMs, OPERATIONS[op].args.delay);
  if (once != null) checkArgument(op, 'once', once, OPERATIONS[op].args.once);
  if (timeoutMs != null && !isTimeout(timeoutMs))
    throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
}

/** @param ownOption The one further option of the method. */
export function resolveConsumerOptions(
  method: string,
  queue: string,
  options: WorkOptions | JobsOptions,
  ownOption: string,
): ConsumerSpec {
  checkOptions(method, options, ['concurrency', 'ttlMs', ownOption]);
  const [concurrency, ttlMs] = [options.concurrency ?? 1, options.ttlMs ?? TTL_MS_DEFAULT];
  checkArgument(method, 'concurrency', concurrency, CONCURRENCY);
  checkArgument(method, 'ttlMs', ttlMs, TTL);
  return { queue, concurrency: Number(concurrency), ttlMs: Number(ttlMs) };
}

export function resolveJobTimeout({ timeoutMs }: WorkOptions): number | null {
  if (timeoutMs == null) return null;
  checkArgument('work', 'timeoutMs', timeoutMs, JOB_TIMEOUT);
  return Number(timeoutMs);
}
