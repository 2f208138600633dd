import { type ClientClock, SYSTEM_CLOCK } from '../../lib/client/time/clock.ts';

/**
 * Returns a real clock on which a timer that is longer than `msMax` never fires. A step that the
 * client would give up or repeat after such a time can then take as long as the host needs.
 */
export function shortTimerClock(msMax: number): ClientClock {
  const after: ClientClock['after'] = (ms, task, keepsAlive) =>
    ms > msMax ? () => {} : SYSTEM_CLOCK.after(ms, task, keepsAlive);
  return { ...SYSTEM_CLOCK, after };
}
