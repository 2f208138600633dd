import { DELAY_MS_MAX } from '../../../protocol/client/queue-fields.ts';
import { describeValue } from '../../../util/describe-value.ts';
import { clientError } from '../../common/request.ts';

/** Rounds a delay up, because a random one usually has a fraction. */
export function resolveDelay(op: string, delayMs: unknown, name = 'delayMs'): number {
  const ms = typeof delayMs === 'bigint' ? Number(delayMs) : delayMs;
  if (typeof ms === 'number' && ms >= 0 && ms <= DELAY_MS_MAX) return Math.ceil(ms);
  const message = `${name} must be a number from 0 to ${DELAY_MS_MAX}, found ${describeValue(delayMs)}`;
  throw clientError(op, 'BAD_REQUEST', message);
}
