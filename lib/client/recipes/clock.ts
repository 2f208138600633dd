import { onAbort } from '../abort.ts';

/** The clock of leases, locks and elections. The simulator supplies its own. */
export type RecipeClock = {
  /** Reads the monotonic clock, in milliseconds. */
  readonly now: () => number;
  /** Reads the wall clock, in milliseconds. */
  readonly wall: () => number;
  /** Runs `task` once after `ms`. Returns a function that cancels it. */
  readonly after: (ms: number, task: () => void) => () => void;
};

/** The longest delay that `setTimeout` supports. Beyond it, Node.js fires the timer immediately. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export const SYSTEM_CLOCK: RecipeClock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  // The client keeps the process alive; these timers must not.
  after: (ms, task) => {
    const timer = setTimeout(task, ms).unref();
    return () => clearTimeout(timer);
  },
};

/** Resolves after `ms`, or as soon as `signal` aborts. */
export function sleep(clock: RecipeClock, ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      cancelTimer();
      cancelListener?.();
      resolve();
    };
    const cancelTimer = clock.after(ms, wake);
    const cancelListener = signal && onAbort(signal, wake);
  });
}

/** Settles like `promise`, or resolves after `ms` if that comes first. */
export function waitAtMost(
  clock: RecipeClock,
  ms: number,
  promise: Promise<unknown>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancelTimer = clock.after(ms, resolve);
    promise.then(() => resolve(), reject).finally(cancelTimer);
  });
}

/** The longest that a release waits for a key to be deleted. The deletion continues after that. */
export const RELEASE_WAIT_MS_MAX = 5000;
/** The time that closing a client waits for keys to be deleted: a base, and a share per key. */
const CLOSE_WAIT_MS = 1000;
const CLOSE_WAIT_MS_PER_KEY = 4;

/** Waits a bounded time for the deletions that closing a client has started. */
export function waitForCleanup(
  clock: RecipeClock,
  tasks: readonly Promise<unknown>[],
): Promise<void> {
  const waitMs = Math.min(
    RELEASE_WAIT_MS_MAX,
    CLOSE_WAIT_MS + CLOSE_WAIT_MS_PER_KEY * tasks.length,
  );
  return waitAtMost(clock, waitMs, Promise.allSettled(tasks));
}
