import { type ClientClock, SYSTEM_CLOCK } from '../../lib/client/clock.ts';

/** Returns a clock for a client on real sockets, whose time passes at `speed` times the real rate. */
export function scaledClock(speed: number): ClientClock {
  return {
    ...SYSTEM_CLOCK,
    now: () => speed * SYSTEM_CLOCK.now(),
    after: (ms, task, keepsAlive) => SYSTEM_CLOCK.after(ms / speed, task, keepsAlive),
  };
}
