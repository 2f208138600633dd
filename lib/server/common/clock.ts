import type { Millis } from '../../raft/types.ts';
import {
  clearTimeout,
  monotonicNow,
  nextTick,
  setImmediate,
  setTimeout,
  wallNow,
} from '../../util/real-timers.ts';

/** The time and the event loop. The simulator and the tests replace them. */
export type Clock = {
  readonly now: () => Millis;
  /** Returns milliseconds since the epoch. It can jump, so timeouts and leases must use `now`. */
  readonly wall: () => number;
  /** Runs `task` in a later event loop iteration, like `setImmediate`. */
  readonly defer: (task: () => void) => void;
  /**
   * Runs `task` before the process waits for I/O, like `process.nextTick`. A socket reader that calls
   * this first receives the messages that have already arrived.
   */
  readonly next: (task: () => void) => void;
  /** Runs `task` once after `ms`, and returns a function that cancels it. */
  readonly after: (ms: Millis, task: () => void) => () => void;
};

/** The clock and event loop of this process. */
export const realClock: Clock = {
  now: monotonicNow,
  wall: wallNow,
  defer: (task) => {
    setImmediate(task);
  },
  next: (task) => nextTick(task),
  after,
};

/**
 * The longest delay for one `setTimeout`, minus the padding that `after` adds. Node.js fires a
 * timer with a longer delay immediately.
 */
const MAX_TIMEOUT_MS = 2 ** 31 - 3;

/**
 * Runs `task` once after `ms`, which may be arbitrarily long, and returns a function that cancels
 * it.
 *
 * The delay is padded so that the task never runs early. `setTimeout` can fire early because it
 * truncates fractions of a millisecond and counts from the start of the current event loop
 * iteration, and a caller that wakes early has to sleep and wake again.
 */
function after(ms: number, task: () => void): () => void {
  let timer: NodeJS.Timeout;
  const wait = (remainingMs: number): void => {
    timer =
      remainingMs > MAX_TIMEOUT_MS
        ? setTimeout(() => wait(remainingMs - MAX_TIMEOUT_MS), MAX_TIMEOUT_MS)
        : setTimeout(task, Math.ceil(remainingMs) + 1);
  };
  wait(ms);
  return () => clearTimeout(timer);
}
