import type { Clock } from '../../lib/server/common/clock.ts';

/** A clock and event loop that advance only when the test says so. */
export type ManualClock = Clock & {
  /** Advances the time and fires the timers that are due, in order. */
  readonly advance: (ms: number) => void;
  /** Runs one event loop iteration, and returns the number of tasks that ran. */
  readonly runDeferred: () => number;
  /** Returns the number of timers that have fired. */
  readonly firedCount: () => number;
};

type Timer = { readonly dueAt: number; readonly task: () => void };

export function manualClock(start = 0): ManualClock {
  let now = start;
  let deferred: (() => void)[] = [];
  const timers = new Set<Timer>();
  let firedCount = 0;

  const findDueTimer = (): Timer | undefined =>
    [...timers].filter(({ dueAt }) => dueAt <= now).sort((a, b) => a.dueAt - b.dueAt)[0];

  return {
    now: () => now,
    wall: () => 1_700_000_000_000 + now,
    defer: (task) => {
      deferred.push(task);
    },
    next: (task) => {
      deferred.push(task);
    },
    after: (ms, task) => {
      const timer = { dueAt: now + ms, task };
      timers.add(timer);
      return () => timers.delete(timer);
    },
    advance: (ms) => {
      now += ms;
      for (let timer = findDueTimer(); timer; timer = findDueTimer()) {
        timers.delete(timer);
        firedCount += 1;
        timer.task();
      }
    },
    runDeferred: () => {
      const tasks = deferred;
      deferred = [];
      for (const task of tasks) task();
      return tasks.length;
    },
    firedCount: () => firedCount,
  };
}
