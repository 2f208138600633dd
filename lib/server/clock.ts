import type { Clock } from './context.ts';

/** Its `then` costs a part of what `queueMicrotask` does. */
const DONE = Promise.resolve();

/** The clock and the event loop of this process. */
export const realClock: Clock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  defer: (task) => {
    setImmediate(task);
  },
  next: (task) => {
    void DONE.then(task);
  },
  after,
};

/** The longest that `setTimeout` can wait, without what is added below: beyond it, it would ring at once. */
const LONGEST_MS = 2 ** 31 - 3;

/**
 * Runs `task` once after `ms`, however long that is; the returned function calls it off. Never early, as `setTimeout`
 * is: that leaves out parts of a millisecond, and counts from the beginning of this trip round the loop. Whoever is
 * woken before his time has to sleep, and be woken, once more.
 */
function after(ms: number, task: () => void): () => void {
  let timer: NodeJS.Timeout;
  const wait = (left: number): void => {
    timer =
      left > LONGEST_MS
        ? setTimeout(() => wait(left - LONGEST_MS), LONGEST_MS)
        : setTimeout(task, Math.ceil(left) + 1);
  };
  wait(ms);
  return () => clearTimeout(timer);
}
