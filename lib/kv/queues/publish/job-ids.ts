import type { QueueDatabase } from '../store.ts';

const FIRST_EPOCH_MS = Date.UTC(2020, 0);
/** More jobs than a cluster sustains. At this rate, 48 bits last until 2159. */
const IDS_PER_MS = 64;
/** A clock that is far ahead must leave IDs for later jobs. */
const FIRST_ID_MAX = 2 ** 48 - 2 ** 44;

/**
 * Returns the first of `count` consecutive new job IDs.
 *
 * A restored or recovered cluster does not know which IDs the original went on to use. It therefore
 * skips to an ID that depends on the wall clock, which the original cannot have reached.
 */
export function allocateJobIds({ queues, now }: QueueDatabase, count: number): number {
  const { counters } = queues.catalog;
  const wallMs = counters.isRestored === 1 ? queues.wallClock.estimate(now) : null;
  if (wallMs !== null) {
    const byClock = Math.min((wallMs - FIRST_EPOCH_MS) * IDS_PER_MS, FIRST_ID_MAX);
    counters.lastJob = Math.max(counters.lastJob, byClock);
    counters.isRestored = 0;
  }
  counters.lastJob += count;
  return counters.lastJob - count + 1;
}
