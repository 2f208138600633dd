/**
 * Repeating jobs. The ticks of an interval are plain arithmetic. Those of a cron expression depend on
 * time zone data, which can differ between nodes, so applying an entry never computes one:
 *
 *     publish, or the end of a run ─► unplanned ─► the leader logs `queue.plan` ─► delayed until the tick
 */
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Job } from './job.ts';
import type { KeyEntry } from './job-keys.ts';
import type { ListRow } from './list-rows.ts';
import { findJob } from './lookup.ts';
import type { Queue } from './queue.ts';
import { type Due, dueAfter, schedule } from './scheduling.ts';
import { type QueueDatabase, readWallTime } from './store.ts';
import { WALL_MARGIN_MS } from './wall-clock.ts';

/** An unplanned job waits among the delayed ones, behind all others. */
const UNPLANNED: Due = { readyAt: 2 ** 47, wallAt: 0 };
/** A run can start before its tick if clocks differ. If it is this early, the clock has been corrected. */
const EARLY_MS_MAX = 3_600_000;

/** Delays a repeating job that is in no list until its first tick after `afterMs`. */
export function scheduleTick(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  requestedMs: number,
): ListRow {
  const { keys } = database.queues;
  const afterMs = isFromWrongClock(database, requestedMs) ? readWallTime(database) : requestedMs;
  const { repeat } = entry;
  if (repeat === null || 'cron' in repeat) {
    keys.update(queue, job.id, entry, { tick: afterMs, plan: keys.allocatePlan() });
    return schedule(database, queue, job, UNPLANNED);
  }
  const intervals = Math.floor((afterMs - entry.tick) / repeat.every) + 1;
  return waitForTick(database, queue, job, entry, entry.tick + intervals * repeat.every);
}

/** A time that is far in the future was read before the clock was set back. The job must not wait for it. */
function isFromWrongClock(database: QueueDatabase, wallMs: number): boolean {
  return wallMs - readWallTime(database) > EARLY_MS_MAX;
}

/** Like `scheduleTick`, after a run. The ticks that have passed since its start make one more run. */
export function scheduleNextRun(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  startedAt: number,
): ListRow {
  const isEarly = entry.tick > startedAt && entry.tick - startedAt <= EARLY_MS_MAX;
  return scheduleTick(database, queue, job, entry, isEarly ? entry.tick : startedAt);
}

/** Makes a repeating job ready outside its schedule. It still runs at the tick that it was waiting for. */
export function runEarly(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  entry: KeyEntry,
): void {
  if (row.list !== 'delayed') return;
  const [{ keys, lists }, { repeat, tick }] = [database.queues, entry];
  const wallMs = readWallTime(database);
  const previous = repeat && 'every' in repeat ? tick - repeat.every : wallMs;
  keys.update(queue, row.run.id, entry, { tick: tick > wallMs ? previous : tick, plan: 0 });
  lists.remove(queue, row);
  schedule(database, queue, row.run, dueAfter(database, 0));
}

/** Gives unplanned jobs their ticks. It skips a serial whose job has been planned, replaced or removed. */
export function planTicks(
  database: QueueDatabase,
  { serials, times }: ParsedOperation<'queue.plan'>,
): { readonly planned: number } {
  const { queues } = database;
  let planned = 0;
  for (const [i, serial] of serials.entries()) {
    const id = queues.keys.findUnplanned(serial);
    if (id === null) continue;
    const entry = queues.keys.read(id);
    const queue = queues.catalog.findById(entry.queueId);
    const row = queue && findJob(queues, queue, id)?.row;
    // The job has been purged, and its rows are about to be removed.
    if (!queue || !row) continue;
    queues.lists.remove(queue, row);
    const isOutdated = isFromWrongClock(database, entry.tick);
    if (isOutdated) scheduleTick(database, queue, row.run, entry, entry.tick);
    else waitForTick(database, queue, row.run, entry, times[i] as number);
    queues.touch(queue);
    planned += 1;
  }
  return { planned };
}

/** Log time and the estimate of the wall clock lag together, so this delay needs no margin. */
function waitForTick(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  tick: number,
): ListRow {
  database.queues.keys.update(queue, job.id, entry, { tick, plan: 0 });
  const readyAt = database.now + tick - readWallTime(database);
  return schedule(database, queue, job, { readyAt, wallAt: tick + WALL_MARGIN_MS });
}
