import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { checkArgument, checkOptions } from '../../calls/validate.ts';
import { onAbort } from '../../common/abort.ts';
import { clientError } from '../../common/request.ts';
import { startTimeout } from '../../time/blocked-time.ts';
import { type ClientClock, TIMER_MS_MAX } from '../../time/clock.ts';

/** The options of `lock`, `tryLock` and `campaign`. */
export type WaitOptions = {
  /**
   * The TTL of the holder's lease in milliseconds: how long others wait for a holder that has died.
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

/** A wait that ends early when `signal` aborts. Call `dispose` once the wait is over. */
export type Wait = { readonly signal: AbortSignal; readonly dispose: () => void };

/**
 * Validates the options, and combines their `signal` and `timeoutMs` into one signal.
 * @throws {RaftmqError} With code `BAD_REQUEST`, or the reason of a signal that has aborted.
 */
export function startWait(clock: ClientClock, op: string, options: WaitOptions): Wait {
  checkOptions(op, options, ['ttlMs', 'timeoutMs', 'signal']);
  const { ttlMs, timeoutMs, signal } = options;
  if (ttlMs !== undefined) checkArgument(op, 'ttlMs', ttlMs, OPERATIONS.put.args.ttl);
  if (timeoutMs !== undefined) checkArgument(op, 'timeoutMs', timeoutMs, WAIT_TIMEOUT);
  signal?.throwIfAborted();
  const controller = new AbortController();
  const cancelListener = signal && onAbort(signal, () => controller.abort(signal.reason));
  const timeOut = (): void => {
    const message = `the wait timed out after ${timeoutMs} ms; try again, or raise the timeout`;
    controller.abort(clientError(op, 'TIMEOUT', message));
  };
  const cancelTimer = timeoutMs === undefined ? undefined : startTimeout(clock, timeoutMs, timeOut);
  const dispose = (): void => {
    cancelListener?.();
    cancelTimer?.();
  };
  return { signal: controller.signal, dispose };
}
