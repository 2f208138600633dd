import type { ClientClock } from '../../../lib/client/time/clock.ts';
import { loopClock } from '../../support/loop-clock.ts';

/** A running clock that knows its pending timers. */
export type TrackedClock = ClientClock & {
  /** Lets `ms` pass at once, as a blocked event loop does, and fires the timers that became due. */
  readonly block: (ms: number) => void;
  /** From now on, only timers that keep the process alive fire, as in a process that is about to exit. */
  readonly dropUnreferenced: () => void;
  /** Returns the delays of the pending timers that keep the process alive, or are at least `msMin`. */
  readonly listLasting: (msMin: number) => number[];
};

type Timer = {
  readonly ms: number;
  readonly dueMs: number;
  readonly task: () => void;
  readonly keepsAlive: boolean;
};

/** It is based on `loopClock`, so a busy host neither uses up a timeout nor looks like a block. */
export function trackedClock(): TrackedClock {
  const base = loopClock();
  /** The pending timers, with the functions that cancel them on `base`. */
  const timers = new Map<Timer, () => void>();
  let [blockedMs, dropsUnreferenced] = [0, false];
  const now = (): number => base.now() + blockedMs;
  const cancel = (timer: Timer): boolean => {
    timers.get(timer)?.();
    return timers.delete(timer);
  };
  const fire = (timer: Timer): void => {
    if ((timer.keepsAlive || !dropsUnreferenced) && cancel(timer)) timer.task();
  };
  const arm = (timer: Timer): void => {
    timers.get(timer)?.();
    timers.set(
      timer,
      base.after(timer.dueMs - now(), () => fire(timer), timer.keepsAlive),
    );
  };
  return {
    ...base,
    now,
    wall: () => base.wall() + blockedMs,
    after(ms, task, keepsAlive = false) {
      const timer = { ms, dueMs: now() + ms, task, keepsAlive };
      arm(timer);
      return () => void cancel(timer);
    },
    block(ms) {
      blockedMs += ms;
      for (const timer of [...timers.keys()].sort((a, b) => a.dueMs - b.dueMs)) {
        if (timer.dueMs <= now()) fire(timer);
        else if (timers.has(timer)) arm(timer);
      }
    },
    dropUnreferenced() {
      dropsUnreferenced = true;
    },
    listLasting: (msMin) =>
      [...timers.keys()].filter((it) => it.keepsAlive || it.ms >= msMin).map((it) => it.ms),
  };
}
