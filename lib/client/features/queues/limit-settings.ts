import { QUEUE_OPERATIONS, RATE_LIMIT_FIELDS } from '../../../protocol/client/queue-operations.ts';
import { checkArgument, checkOptions } from '../../calls/validate.ts';
import { isOptionsObject } from '../../common/options.ts';
import type { Arguments } from '../../common/request.ts';

const OP = 'queue.configure';
/** On the wire, 0 removes the limit. A caller who passes it would expect the opposite. */
const MAX_RUNNING = { ...QUEUE_OPERATIONS[OP].args.maxRunning, min: 1 };
const RATE_HINTS = new Map([
  ['max', 'use rateLimit: { count, periodMs }'],
  ['duration', 'use rateLimit: { count, periodMs }'],
]);

/**
 * Returns the settings with `rateLimit` and `maxRunning` in their wire forms.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function resolveLimits(settings: Arguments): Arguments {
  const { rateLimit, maxRunning } = settings;
  if (maxRunning != null) checkArgument(OP, 'maxRunning', maxRunning, MAX_RUNNING);
  return {
    ...settings,
    ...(maxRunning === null && { maxRunning: 0 }),
    ...(rateLimit === null && { rateLimit: {} }),
    // The call rejects any other value that is not an object.
    ...(isOptionsObject(rateLimit) && { rateLimit: resolveRate(rateLimit) }),
  };
}

function resolveRate(rateLimit: Arguments): Arguments {
  checkOptions(OP, rateLimit, ['count', 'periodMs'], RATE_HINTS);
  const { count, periodMs } = rateLimit;
  checkArgument(OP, 'rateLimit: count', count, RATE_LIMIT_FIELDS.count);
  checkArgument(OP, 'rateLimit: periodMs', periodMs, RATE_LIMIT_FIELDS.period);
  return { count, period: periodMs };
}
