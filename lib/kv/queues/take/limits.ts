/**
 * The limits on the deliveries of a queue (docs/queues.md#rate-and-concurrency-limits).
 *
 * A period of the rate limit begins with a delivery and is measured in log time, which never runs fast.
 * Nothing is written when it ends: the next take finds that it has.
 */

import type { QueueSummary } from '../../../protocol/client/queue-fields.ts';
import type { RateLimit } from '../../../protocol/client/queue-operations.ts';
import type { Allowance } from '../../../storage/queue-hooks.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';

const UNLIMITED = Number.POSITIVE_INFINITY;

export function hasLimits({ maxRunning, rateCount }: Queue): boolean {
  return maxRunning + rateCount > 0;
}

/**
 * Sets the rate limit, or removes it if `count` is 0. The current period continues, because an
 * application configures its queues at every start.
 */
export function setRateLimit(queue: Queue, { count, period }: RateLimit): void {
  queue.rateCount = count;
  queue.ratePeriod = period;
  if (count === 0) queue.periodStart = queue.periodDeliveries = 0;
}

/** Returns the number of jobs that the queue may deliver at a log time. */
export function countAllowed(queue: Queue, now: number): number {
  return Math.min(countFreeSlots(queue), countLeftInPeriod(queue, now));
}

export function recordDeliveries(queue: Queue, now: number, count: number): void {
  if (queue.rateCount === 0) return;
  if (!isInPeriod(queue, now)) {
    queue.periodStart = now;
    queue.periodDeliveries = 0;
  }
  queue.periodDeliveries += count;
}

/** Returns what the limits allow now. It includes the time since the last clock entry, so no write may use it. */
export function estimateAllowance({ now, lagMs }: QueueDatabase, queue: Queue): Allowance {
  const { maxRunning, rateCount, periodStart, ratePeriod } = queue;
  const time = Math.floor(now + lagMs());
  return {
    jobs: countAllowed(queue, time),
    jobsMax: Math.min(maxRunning || UNLIMITED, rateCount || UNLIMITED),
    waitMs: countLeftInPeriod(queue, time) > 0 ? 0 : periodStart + ratePeriod - time,
    hasRateLimit: rateCount + queue.groupRateCount > 0,
  };
}

/** Names the limit that keeps the ready jobs from being delivered, if one does. */
export function describeReachedLimit(queue: Queue, now: number): Pick<QueueSummary, 'limitedBy'> {
  if (queue.ready + queue.isolated === 0 || queue.paused === 1) return {};
  if (countFreeSlots(queue) === 0) return { limitedBy: 'maxRunning' };
  return countLeftInPeriod(queue, now) === 0 ? { limitedBy: 'rateLimit' } : {};
}

function countFreeSlots({ maxRunning, running }: Queue): number {
  return maxRunning === 0 ? UNLIMITED : Math.max(0, maxRunning - running);
}

function countLeftInPeriod(queue: Queue, now: number): number {
  if (queue.rateCount === 0) return UNLIMITED;
  return Math.max(0, queue.rateCount - (isInPeriod(queue, now) ? queue.periodDeliveries : 0));
}

function isInPeriod({ periodDeliveries, periodStart, ratePeriod }: Queue, now: number): boolean {
  return periodDeliveries > 0 && now < periodStart + ratePeriod;
}
