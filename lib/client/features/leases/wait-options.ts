import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import { clientClosed } from '../../common/closure.ts';
import { ABORTED_MESSAGE, clientError } from '../../common/request.ts';
import { TIMER_MS_MAX } from '../../time/clock.ts';
import { startWait } from '../../time/wait.ts';
import type { FeatureEnvironment } from './environment.ts';

/** The options of `lock`, `tryLock` and `campaign`. */
export type WaitOptions = {
  /**
   * The TTL of the holder's lease in milliseconds: how long others wait for a holder that has died.
   * It must be several times the latency of a write, or the call fails with `BAD_REQUEST`.
   * @default 10000
   */
  readonly ttlMs?: number | undefined;
  /** Limits the wait, which then fails with `TIMEOUT`. By default there is no limit. */
  readonly timeoutMs?: number | undefined;
  /** Cancels the wait, which then rejects with the signal's reason. A held lock ignores it. */
  readonly signal?: AbortSignal | undefined;
};

export const DEFAULT_TTL_MS = 10_000;
const WAIT_TIMEOUT = { type: 'uint', min: 1, max: TIMER_MS_MAX } as const;

type WaitSpec = {
  readonly op: string;
  readonly describeTimeout: () => string;
  /** A lock or an election accepts `ttlMs`, and rejects with the reason of its signal. */
  readonly isLock?: boolean;
  /** Ends the wait with `CLOSED`. The default aborts after the client has closed. */
  readonly closed?: AbortSignal;
};

/**
 * Validates the options of a call that has no timeout by default, and runs `action` with a signal
 * whose reason is the call's error. The action decides when to reject, so that it can clean up first.
 */
export async function runWait<T>(
  { clock, closure, findVersionError }: FeatureEnvironment,
  { op, describeTimeout, isLock, closed = closure?.finished.signal }: WaitSpec,
  options: WaitOptions,
  action: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  checkOptions(op, options, isLock ? ['ttlMs', ...REQUEST_OPTIONS] : REQUEST_OPTIONS);
  const { ttlMs, timeoutMs, signal } = options;
  if (ttlMs != null) checkArgument(op, 'ttlMs', ttlMs, OPERATIONS.put.args.ttl);
  if (timeoutMs != null) checkArgument(op, 'timeoutMs', timeoutMs, WAIT_TIMEOUT);
  const ended = new AbortController();
  const stop = startWait(clock, { timeoutMs, signal, closed }, (end) => {
    if (end === 'TIMEOUT')
      ended.abort(clientError(op, end, findVersionError?.()?.message ?? describeTimeout()));
    else if (end === 'CLOSED') ended.abort(clientClosed(op, closure));
    else ended.abort(isLock ? signal?.reason : clientError(op, end, ABORTED_MESSAGE));
  });
  try {
    ended.signal.throwIfAborted();
    return await action(ended.signal);
  } finally {
    stop();
  }
}
