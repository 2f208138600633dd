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
