/**
 * Repeating jobs. The ticks of an interval are plain arithmetic. Those of a cron expression depend on
 * time zone data, which can differ between nodes, so applying an entry never computes one:
 *
 *     publish, or the end of a run ─► unplanned ─► the leader logs `queue.plan` ─► delayed until the tick
 *
 * The schedule is the job's `KeyEntry`. Its current run is part of the job itself (current-run.ts).
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { WALL_TOLERANCE_MS } from '../../../raft/log-clock.ts';
import { type Extras, type Job, setExtras } from '../job.ts';
import type { Queue } from '../queue.ts';
import { type Due, dueAfter, schedule } from '../runs/scheduling.ts';
import { type FoundJob, type QueueDatabase, readWallTime } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import type { ListRow } from '../tables/list-rows.ts';
import { moveSchedules } from './kept-schedules.ts';

/** The due time of an unplanned job, which waits among the delayed ones, behind all others. */
export const UNPLANNED: Due = { readyAt: 2 ** 47, wallAt: 0 };
/** The most that a run starts before its tick if clocks differ. If it is earlier, the clock has been corrected. */
export const EARLY_MS_MAX = 3_600_000;

export function isUnplanned({ readyAt }: Job): boolean {
  return readyAt === UNPLANNED.readyAt;
}

/** Delays a repeating job that is in no list until its first tick after `afterMs`. */
export function scheduleTick(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  requestedMs: number,
): ListRow {
  const { keys, rules } = database.queues;
  const afterMs = isFromWrongClock(database, requestedMs) ? readWallTime(database) : requestedMs;
  const { repeat } = entry;
  if (repeat === null || 'cron' in repeat) {
    keys.update(queue, job.id, entry, { tick: afterMs, plan: keys.allocatePlan() });
    return schedule(database, queue, job, UNPLANNED);
  }
  const { tick, dueMs } = rules.findIntervalWait(database, entry.tick, repeat.every, requestedMs);
  return waitForTick(database, queue, job, entry, tick, dueMs);
}

/** Returns the next tick of an interval, and when it is due. A job waits for one interval at most. */
export function findIntervalWait(
  database: QueueDatabase,
  knownTick: number,
  every: number,
  afterMs: number,
): { readonly tick: number; readonly dueMs?: number } {
  const tick = findIntervalTick(knownTick, every, afterMs);
  const latest = readWallTime(database) + every;
  if (tick <= latest + WALL_TOLERANCE_MS) return { tick, dueMs: Math.min(tick, latest) };
  // The clock has been set back, so the interval starts again. Its ticks must differ from the earlier ones.
  const shiftMs = (tick - latest) % every === 0 ? 1 : 0;
  return { tick: latest - shiftMs };
}

/** Returns the first tick after `afterMs`, of an interval that has a tick at `knownTick`. */
export function findIntervalTick(knownTick: number, everyMs: number, afterMs: number): number {
  return knownTick + (Math.floor((afterMs - knownTick) / everyMs) + 1) * everyMs;
}

/** Returns whether a time is so far ahead that the clock has since been set back. No job may wait for it. */
export function isFromWrongClock(database: QueueDatabase, wallMs: number): boolean {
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
  return scheduleTick(database, queue, job, entry, Math.max(startedAt, entry.tick));
}

/** Makes a repeating job ready outside its schedule. It still runs at the tick that it was waiting for. */
export function runEarly(
  database: QueueDatabase,
  queue: Queue,
  row: ListRow,
  entry: KeyEntry,
  run: Partial<Extras> = {},
): void {
  if (row.list !== 'delayed') return;
  const [{ keys, lists }, { repeat, tick }] = [database.queues, entry];
  const wallMs = readWallTime(database);
  const previous = repeat && 'every' in repeat ? tick - repeat.every : wallMs;
  keys.update(queue, row.run.id, entry, { tick: tick > wallMs ? previous : tick, plan: 0 });
  // The counts of the queue depend on the job, so it must not change while it is in a list.
  lists.remove(queue, row);
  setExtras(row.run, run);
  schedule(database, queue, row.run, dueAfter(database, 0));
}

/** Returns the backoff of a job that is in no list. If the job repeats, its next tick ends the backoff. */
export function limitBackoff(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  backoffMs: number,
): number {
  const { keys } = database.queues;
  const entry = job.extras.hasKey ? keys.read(job.id) : null;
  if (!entry?.repeat || backoffMs === 0) return backoffMs;
  const { repeat, tick } = entry;
  const afterMs = Math.max(tick, readWallTime(database));
  if ('every' in repeat)
    return Math.min(backoffMs, findIntervalTick(tick, repeat.every, afterMs) - afterMs);
  // The plan shortens the delay when it is applied.
  keys.update(queue, job.id, entry, { plan: keys.allocatePlan(), query: { ...repeat, afterMs } });
  return backoffMs;
}

export function waitForTick(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  tick: number,
  dueMs: number = tick,
): ListRow {
  database.queues.keys.update(queue, job.id, entry, { tick, plan: 0 });
  return schedule(database, queue, job, dueAt(database, dueMs));
}

/** Returns the due time for a time on the wall clock. */
export function dueAt(database: QueueDatabase, wallMs: number): Due {
  return database.queues.rules.dueAt(database, wallMs);
}

/**
 * The most runs that a job can owe. A repeating job runs one tick at a time, so the runs that its schedule
 * cannot produce wait in its entry: the retries of dead letters, and the ticks that were due when the
 * schedule was changed. The limit bounds the entry, which is rewritten for each run.
 */
export const OWED_RUNS_MAX = 32;

/**
 * Gives a job that is in no list its next run.
 *
 * @param startedAt The schedule continues from this time once nothing is owed.
 */
export function startNextRun(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  entry: KeyEntry,
  startedAt: number,
): ListRow {
  const [{ keys, rules }, [next, ...owed]] = [database.queues, entry.owed];
  setExtras(job, { startedAt: next ? startedAt : 0 });
  if (next === undefined) return rules.scheduleNextRun(database, queue, job, entry, startedAt);
  if ('cron' in next) {
    keys.update(queue, job.id, entry, { owed, plan: keys.allocatePlan(), query: next });
    return schedule(database, queue, job, UNPLANNED);
  }
  keys.update(queue, job.id, entry, { owed, plan: 0 });
  setExtras(job, next);
  return schedule(database, queue, job, dueAfter(database, 0));
}

/**
 * Applies the ticks of cron expressions that the leader has computed. It skips a serial whose job has
 * been planned, replaced or removed.
 */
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
    if (queue) moveSchedules(database, queue, [id]);
    const found = queue && queues.findJob(queue, id);
    // The job has been purged, and its rows are about to be removed.
    if (!queue || !found) continue;
    const apply = isUnplanned(found.job) ? startWaiting : shortenBackoff;
    apply(database, queue, found, entry, times[i] as number);
    queues.touch(queue);
    planned += 1;
  }
  return { planned };
}

function startWaiting(
  database: QueueDatabase,
  queue: Queue,
  { job, row }: FoundJob,
  entry: KeyEntry,
  tick: number,
): void {
  if (row) database.queues.lists.remove(queue, row);
  if (entry.query && tick <= Number(entry.query.untilMs)) {
    setExtras(job, { tickAt: tick });
    waitForTick(database, queue, job, entry, entry.tick, readWallTime(database));
  } else if (entry.query) startNextRun(database, queue, job, entry, job.extras.startedAt);
  else if (isFromWrongClock(database, entry.tick)) {
    scheduleTick(database, queue, job, entry, entry.tick);
  } else waitForTick(database, queue, job, entry, tick);
}

function shortenBackoff(
  database: QueueDatabase,
  queue: Queue,
  { job, row }: FoundJob,
  entry: KeyEntry,
  tick: number,
): void {
  const [{ keys, lists }, due] = [database.queues, dueAt(database, tick)];
  keys.update(queue, job.id, entry, { plan: 0 });
  if (row?.list !== 'delayed' || due.readyAt >= job.readyAt) return;
  lists.remove(queue, row);
  schedule(database, queue, job, due);
}
