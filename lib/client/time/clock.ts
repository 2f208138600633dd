import * as timers from '../../util/real-timers.ts';
import { onAbort } from '../common/abort.ts';
import { runOrWarn } from '../common/warning.ts';

/** The client's only source of time. The simulator supplies its own. */
export type ClientClock = {
  /** Reads the monotonic clock, in milliseconds. */
  readonly now: () => number;
  /** Reads the wall clock, in milliseconds. */
  readonly wall: () => number;
  /**
   * Runs `task` once after `ms`. Returns a function that cancels it.
   * @param keepsAlive Whether the timer keeps the process alive. An open client does that anyway.
   */
  readonly after: (ms: number, task: () => void, keepsAlive?: boolean) => () => void;
  /** Runs `task` after the sockets have been read, like `setImmediate`. */
  readonly defer: (task: () => void) => void;
  /** Runs `task` once all pending promise callbacks have run, like `process.nextTick`. */
  readonly next: (task: () => void) => void;
};

/** The longest delay that `setTimeout` supports. Beyond it, Node.js fires the timer immediately. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export const SYSTEM_CLOCK: ClientClock = {
  now: timers.monotonicNow,
  wall: timers.wallNow,
  after: (ms, task, keepsAlive = false) => {
    const timer = timers.setTimeout(runOrWarn, ms, task);
    if (!keepsAlive) timer.unref();
    return () => timers.clearTimeout(timer);
  },
  defer: (task) => void timers.setImmediate(runOrWarn, task),
  next: (task) => timers.nextTick(task),
};

/** Runs `task` repeatedly, `ms` apart. Returns a function that ends the repetition. */
export function every(clock: ClientClock, ms: number, task: () => void): () => void {
  const run = (): void => {
    cancel = clock.after(ms, run);
    task();
  };
  let cancel = clock.after(ms, run);
  return () => cancel();
}

/** Resolves after `ms`, or as soon as `signal` aborts. */
export function sleep(clock: ClientClock, ms: number, signal?: AbortSignal): Promise<void> {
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
  clock: ClientClock,
  ms: number,
  promise: Promise<unknown>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const cancelTimer = clock.after(ms, resolve);
    promise.then(() => resolve(), reject).finally(cancelTimer);
  });
}

/**
 * ZeroMQ closes a socket within milliseconds, but may never do so if the process is out of file
 * descriptors.
 */
export const SOCKET_CLOSE_MS_MAX = 5000;
/** The longest wait of a background task for one message. A proxy that fails in one direction looks like a slow link. */
export const TRANSFER_MS_MAX = 120_000;
/** The longest that a release waits for a key to be deleted. The deletion continues after that. */
export const RELEASE_WAIT_MS_MAX = 5000;
/** The time that closing a client waits for keys to be deleted: a base, and a share per key. */
const CLOSE_WAIT_MS = 1000;
const CLOSE_WAIT_MS_PER_KEY = 4;

/** Waits a bounded time for the deletions that closing a client has started. */
export function waitForCleanup(
  clock: ClientClock,
  tasks: readonly Promise<unknown>[],
): Promise<void> {
  const waitMs = Math.min(
    RELEASE_WAIT_MS_MAX,
    CLOSE_WAIT_MS + CLOSE_WAIT_MS_PER_KEY * tasks.length,
  );
  return waitAtMost(clock, waitMs, Promise.allSettled(tasks));
}
