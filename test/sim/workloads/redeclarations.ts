/** Generates the schedules of jobs, and publishes that nearly repeat an earlier one. */

import type { Prng } from '../../../lib/sim/prng.ts';
import type { QueueRequest, Repeat } from '../history/queue-request.ts';

const INTERVALS_MS: readonly number[] = [100, 300];
/** Runs start at 22:13 UTC, so the last expression is due at once in only some of the time zones. */
const CRONS: readonly string[] = ['* * * * * *', '*/2 * * * * *', '* * 22,3 * * *'];
const TIME_ZONES = [undefined, 'UTC', 'Europe/Berlin', 'Asia/Kathmandu'] as const;

export function generateRepeat(prng: Prng): Repeat {
  if (prng.happens(0.5)) return { every: prng.pick(INTERVALS_MS) };
  return createCron(prng.pick(CRONS), prng.pick(TIME_ZONES));
}

/**
 * Returns a replacement that differs from `earlier` in one field, or in none. Independent requests
 * differ in several, which hides a comparison that omits one.
 */
export function redeclare(prng: Prng, earlier: QueueRequest, value: string): QueueRequest {
  const { once: _, window: __, ...request } = { ...earlier, replace: true };
  const { repeat, ...single } = request;
  const { replace: ___, ...implied } = request;
  if (repeat && prng.happens(0.6)) return { ...implied, repeat: changeRepeat(prng, repeat) };
  return prng.pick<QueueRequest>([
    request,
    single,
    { ...request, values: [value] },
    { ...request, priority: pickOther(prng, [0, 1, 9], request.priority ?? 0) },
    { ...request, maxAttempts: pickOther(prng, [1, 2, 3], request.maxAttempts) },
  ]);
}

function changeRepeat(prng: Prng, { cron, timeZone, every }: Repeat): Repeat {
  if (cron === undefined) return { every: pickOther(prng, INTERVALS_MS, every) };
  if (prng.happens(0.4)) return createCron(pickOther(prng, CRONS, cron), timeZone);
  return createCron(cron, pickOther(prng, TIME_ZONES, timeZone));
}

function createCron(cron: string, timeZone: string | undefined): Repeat {
  return { cron, ...(timeZone && { timeZone }) };
}

function pickOther<T>(prng: Prng, items: readonly T[], current: unknown): T {
  return prng.pick(items.filter((item) => item !== current));
}
