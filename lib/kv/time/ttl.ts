import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';

type Clock = { readonly now: number; readonly lagMs: () => number };

/**
 * Returns the expiry time for a TTL that starts now. Log time can lag by almost CLOCK_STEP_MS, so
 * that is added to ensure that nothing expires early.
 */
export function expiryTime(now: number, ttlMs: number): number {
  return now + ttlMs + CLOCK_STEP_MS;
}

/**
 * Returns how much of a TTL is left. An idle cluster advances log time as rarely as once a minute,
 * so the time since then counts too. The margin of `expiryTime` does not.
 */
export function remainingMs({ now, lagMs }: Clock, expiresAt: number): number {
  return remainingAt(now + lagMs(), expiresAt);
}

/** Returns how much of a TTL is left at the log time `now`. Unlike `remainingMs`, a write may use it. */
export function remainingAt(now: number, expiresAt: number): number {
  return Math.max(0, Math.floor(expiresAt - CLOCK_STEP_MS - now));
}
