import { backoffMs } from '../../util/backoff.ts';
import { isTransient } from '../common/error-policy.ts';
import { type ClientClock, sleep } from './clock.ts';
import type { Stall } from './stalls.ts';

/** An election takes about as long as the maximum, so a longer backoff would only delay recovery. */
const BACKOFF_MS = { min: 20, max: 400 };

/**
 * Returns the delay after attempt number `attempt`: exponential backoff with jitter.
 * @param random A number from 0 to 1, of which 1 gives the whole delay.
 */
export function retryDelayMs(attempt: number, random: number): number {
  return backoffMs(attempt, BACKOFF_MS) * (0.5 + 0.5 * random);
}

export type RetryOptions = {
  /** Reports an action that keeps failing. It is null if the caller has a deadline of its own. */
  readonly stall: Stall | null;
  /** Ends the retries, which then reject with its reason. It does not prevent the first attempt. */
  readonly signal?: AbortSignal | undefined;
  /** Whether to try again after an error. By default, only transient errors are retried. */
  readonly retries?: (reason: unknown) => boolean;
  /** The delay after this many failures in a row. The default has no jitter, as requests add it. */
  readonly delayMs?: (failures: number) => number;
};

/**
 * Repeats `action` until it succeeds, fails with an error that is not retried, or `signal` aborts.
 * An action that runs for long calls `onProgress` after each step, which resets the backoff.
 */
export async function retry<T>(
  clock: ClientClock,
  { stall, signal, retries = isTransient, delayMs = (n) => retryDelayMs(n, 1) }: RetryOptions,
  action: (onProgress: () => void) => Promise<T>,
): Promise<T> {
  let failures = 0;
  const onProgress = (): void => {
    failures = 0;
    stall?.onProgress();
  };
  for (;;) {
    try {
      const result = await action(onProgress);
      onProgress();
      return result;
    } catch (reason) {
      if (!retries(reason)) throw reason;
      signal?.throwIfAborted();
      stall?.onFailure(reason);
    }
    failures += 1;
    await sleep(clock, delayMs(failures), signal);
    signal?.throwIfAborted();
  }
}
