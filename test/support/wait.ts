import { setTimeout as sleep } from 'node:timers/promises';
import { RaftmqError } from '../../lib/client/common/error.ts';

/** A timeout that only a hang exceeds. */
const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 10;

/**
 * Calls `attempt` until it neither throws nor returns false, and returns its result. After the
 * timeout, it fails with `failure` and the last error.
 */
export async function eventually<T>(
  attempt: () => T | false | Promise<T | false>,
  failure = `this did not succeed: ${attempt}`,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let cause: unknown;
  do {
    try {
      const result = await attempt();
      if (result !== false) return result;
    } catch (error) {
      cause = error;
    }
    await sleep(POLL_INTERVAL_MS);
  } while (performance.now() < deadline);
  const lastError = cause instanceof Error ? `; ${cause.message}` : '';
  throw new Error(`${failure} within ${timeoutMs} ms${lastError}`, { cause });
}

/**
 * Repeats a request until its reply satisfies `predicate`. Only a `RaftmqError` is retried.
 *
 * @param description completes the error message "timed out waiting for …".
 */
export async function until<T>(
  description: string,
  request: () => Promise<T>,
  predicate: (reply: T) => boolean,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const attempt = async () => {
    const outcome = await orNull(request()).then(
      (reply) => ({ reply }),
      (error: unknown) => ({ error }),
    );
    if ('error' in outcome || (outcome.reply !== null && predicate(outcome.reply))) return outcome;
    throw new Error(`last reply: ${JSON.stringify(outcome.reply)}`);
  };
  const outcome = await eventually(attempt, `timed out waiting for ${description}`, timeoutMs);
  if ('error' in outcome) throw outcome.error;
  return outcome.reply as T;
}

/** Resolves to null instead of rejecting with a `RaftmqError`. */
export async function orNull<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return null;
  }
}

/** Rejects with `failure` if `promise` does not settle within the timeout. */
export function withTimeout<T>(
  promise: Promise<T>,
  failure: string,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const expired = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${failure} within ${timeoutMs} ms`)), timeoutMs);
  });
  return Promise.race([promise, expired]).finally(() => clearTimeout(timer));
}
