import type { Clock } from './context.ts';

/** Its `then` costs a part of what `queueMicrotask` does. */
const RESOLVED = Promise.resolve();

/** The clock and the event loop of this process. */
export const realClock: Clock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  defer: (task) => {
    setImmediate(task);
  },
  next: (task) => {
    void RESOLVED.then(task);
  },
  after,
};

/** The longest that `setTimeout` can wait, without what is added below: beyond it, it would ring at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 3;

/**
 * Runs `task` once after `ms`, however long that is; the returned function calls it off. Never early, as `setTimeout`
 * is: that leaves out parts of a millisecond, and counts from the beginning of this trip round the loop. Whoever is
 * woken before his time has to sleep, and be woken, once more.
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
