import { onAbort } from '../common/abort.ts';
import type { RequestOptions } from '../common/request.ts';
import { BlockedTime, CallClock } from './blocked-time.ts';
import type { ClientClock } from './clock.ts';

/** The reason why a wait ends early, as the code of the usual error. */
export type WaitEnd = 'TIMEOUT' | 'ABORTED' | 'CLOSED';

export type WaitLimits = RequestOptions & {
  /** Aborts when the client closes. */
  readonly closed?: AbortSignal | undefined;
  /** The timeout makes up for a blocked event loop once, and again as long as this returns true. */
  readonly isUnsent?: () => boolean;
  readonly keepsAlive?: boolean;
};

/**
 * Calls `onEnd` for each limit that a wait reaches, and synchronously if a signal has already aborted.
 * The caller chooses the error. Returns a function that removes the timer and the listeners.
 */
export function startWait(
  clock: ClientClock,
  { timeoutMs, signal, closed, isUnsent, keepsAlive }: WaitLimits,
  onEnd: (end: WaitEnd) => void,
): () => void {
  if (signal?.aborted || closed?.aborted) {
    onEnd(signal?.aborted ? 'ABORTED' : 'CLOSED');
    return () => {};
  }
  const cancelAbort = signal && onAbort(signal, () => onEnd('ABORTED'));
  const cancelClose = closed && onAbort(closed, () => onEnd('CLOSED'));
  let cancelTimer: (() => void) | undefined;
  if (timeoutMs) {
    const [ms, meter] = [Number(timeoutMs), BlockedTime.of(clock)];
    meter.measure();
    const callClock = new CallClock(meter, clock.now());
    const dueMs = clock.now() + ms;
    const extend = (): void => {
      const leftMs = dueMs - callClock.read(clock.now());
      if (leftMs < 1) onEnd('TIMEOUT');
      else cancelTimer = clock.after(Math.min(leftMs, ms), onExtensionEnded, keepsAlive);
    };
    const onExtensionEnded = (): void => (isUnsent?.() ? extend() : onEnd('TIMEOUT'));
    cancelTimer = clock.after(ms, extend, keepsAlive);
  }
  return () => {
    for (const cancel of [cancelAbort, cancelClose, cancelTimer]) cancel?.();
  };
}
