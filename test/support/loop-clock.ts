import { type ClientClock, SYSTEM_CLOCK } from '../../lib/client/time/clock.ts';
import { setInterval } from '../../lib/util/real-timers.ts';

const TICK_MS = 10;
/** The most time that passes between two ticks. The rest is time in which this thread did not run. */
const STEP_MS_MAX = 1.25 * TICK_MS;

let lastTick = { realMs: SYSTEM_CLOCK.now(), ms: 0 };
setInterval(tick, TICK_MS).unref();

function read(realMs = SYSTEM_CLOCK.now()): number {
  return lastTick.ms + Math.min(realMs - lastTick.realMs, STEP_MS_MAX);
}

function tick(): void {
  const realMs = SYSTEM_CLOCK.now();
  lastTick = { realMs, ms: read(realMs) };
}

/**
 * Returns a clock that stops while the event loop is blocked or waits for a core. A timeout on it
 * always leaves a node on the same thread many iterations to reply, however busy the host is.
 *
 * @param speed the rate of the clock on an idle host, as a multiple of the real one.
 */
export function loopClock(speed = 1): ClientClock {
  const now = (): number => speed * read();
  const after: ClientClock['after'] = (ms, task, keepsAlive) => {
    const dueAt = now() + ms;
    const wait = (): (() => void) =>
      SYSTEM_CLOCK.after(Math.max(0, dueAt - now()) / speed, check, keepsAlive);
    const check = (): void => {
      if (now() >= dueAt) task();
      else cancel = wait();
    };
    let cancel = wait();
    return () => cancel();
  };
  // The wall clock stops too, because a lease would take its lead for a suspend, and expire.
  const wallOffsetMs = SYSTEM_CLOCK.wall() - read();
  return { ...SYSTEM_CLOCK, now, after, wall: () => Math.round(wallOffsetMs + read()) };
}
