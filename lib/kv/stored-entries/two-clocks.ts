/**
 * The times of jobs up to cluster version 10. A delayed job has one deadline in log time and another on the
 * wall clock, each with a margin, and the earlier one releases it. Each record of the leader's wall clock
 * replaces the one before. From version 11, clock entries give those jobs a single time, in pages.
 */
import { WALL_TOLERANCE_MS } from '../../raft/log-clock.ts';
import { DEADLINES_PER_ENTRY, passWallDeadlines } from '../queues/cleanup/cleanup.ts';
import { dropIfPurged } from '../queues/cleanup/group-purge.ts';
import { holdBack } from '../queues/groups/turns.ts';
import { dueAt } from '../queues/repeat/repetition.ts';
import { type Due, dueAfter, timeAfter } from '../queues/runs/scheduling.ts';
import { type QueueDatabase, type QueueRules, readWallTime } from '../queues/store.ts';
import { WALL_MARGIN_MS, type WallDeadline } from '../queues/tables/wall-clock.ts';

export const TWO_CLOCKS = {
  hasClusterTime: false,
  hasOlderDueJobs: () => false,

  recordWallClock({ queues, now }, range) {
    if (range) queues.wallClock.record(now, range.earliest);
    return 0;
  },

  retimeOlderJobs() {},

  endWallDeadlines(database, range) {
    const { queues, now } = database;
    if (range === null || !queues.rules.followsWallClock) return;
    queues.wallClock.record(now, range.earliest);
    passWallDeadlines(database, (deadline) => moveJob(database, deadline, false));
  },

  dueAfter({ queues, now }, delayMs) {
    const wallMs = delayMs === 0 ? null : queues.wallClock.estimate(now);
    const wallAt = wallMs === null ? 0 : wallMs + delayMs + WALL_MARGIN_MS;
    return { readyAt: timeAfter(now, delayMs), wallAt };
  },

  dueAt: (database, wallMs) => ({
    readyAt: database.now + wallMs - readWallTime(database),
    wallAt: wallMs + WALL_MARGIN_MS,
  }),

  /** A job with a group gets the log time of the first delayed job that has the same deadline on the wall clock. */
  findPublishTime(database, at, hasGroups) {
    const { queues, now } = database;
    const due = dueAfter(database, Math.max(0, at - Number(queues.wallClock.estimate(now))));
    const [first] = hasGroups && due.wallAt > 0 ? queues.wallClock.listJobs(due.wallAt, 1) : [];
    const row = first?.wallAt === due.wallAt ? findDelayed(database, first)?.row : null;
    return row ? { ...due, readyAt: row.run.readyAt } : due;
  },

  resolveDue: ({ queues, now }, due) =>
    due.wallAt > 0 && due.wallAt <= (queues.wallClock.estimate(now) ?? 0)
      ? { readyAt: now, wallAt: 0 }
      : due,
} satisfies Partial<QueueRules>;

/** The rules by which version 11 takes over the jobs that have two deadlines. */
export const RETIMING = {
  hasOlderDueJobs({ queues, now }) {
    const { retimedUntil } = queues.catalog.counters;
    if (!queues.wallClock.isRetiming) return false;
    return retimedUntil - WALL_MARGIN_MS <= Number(queues.wallClock.estimate(now));
  },

  /** It follows the wall clock, so the jobs that are overdue join their groups in that order. */
  retimeOlderJobs(database) {
    const { wallClock, catalog } = database.queues;
    if (!wallClock.isRetiming) return;
    const deadlines = wallClock.listJobs(catalog.counters.retimedUntil, DEADLINES_PER_ENTRY + 1);
    for (const deadline of deadlines.slice(0, DEADLINES_PER_ENTRY)) {
      wallClock.remove(deadline);
      moveJob(database, deadline, true);
    }
    catalog.counters.retimedUntil = deadlines[DEADLINES_PER_ENTRY]?.wallAt ?? 1;
  },

  /** The successor of a running job can still have two deadlines. */
  resolveDue(database, due) {
    if (due.wallAt === 0) return due;
    const wallAt = database.queues.wallClock.keepIfUncertain(database.now, due.wallAt);
    return { readyAt: toClusterTime(database, due).readyAt, wallAt };
  },
} satisfies Partial<QueueRules>;

/** Returns the time that the job's record has shown, unless the clock has been set back since. */
function toClusterTime(database: QueueDatabase, { readyAt, wallAt }: Due): Due {
  const shown = dueAt(database, wallAt - WALL_MARGIN_MS);
  return shown.readyAt - readyAt > WALL_TOLERANCE_MS ? { readyAt, wallAt: 0 } : shown;
}

/** Returns null if the job has been purged, and its rows are about to be removed. */
function findDelayed({ queues }: QueueDatabase, { lastId, queueId }: WallDeadline) {
  const [queue, key] = [queues.catalog.findById(queueId), queues.locations.findByLastId(lastId)];
  const row = queue && key && queues.lists.find(queue, key);
  return queue && row ? { queue, row } : null;
}

/** Makes a delayed job ready. With `isRetimed`, one that is not due gets a single time instead. */
function moveJob(database: QueueDatabase, deadline: WallDeadline, isRetimed: boolean): void {
  const [{ queues, now }, found] = [database, findDelayed(database, deadline)];
  if (found === null || dropIfPurged(database, found.queue, found.row)) return;
  const { queue, row } = found;
  const due = { readyAt: row.run.readyAt, wallAt: deadline.wallAt };
  const { readyAt } = isRetimed ? toClusterTime(database, due) : { readyAt: now };
  const [run, details] = [
    { ...row.run, readyAt: now },
    { ...row.details, wallAt: 0 },
  ];
  queues.lists.remove(queue, row);
  if (readyAt > now) queues.lists.add(queue, 'delayed', { ...run, readyAt }, details);
  else if (!holdBack(database, queue, run, details)) queues.lists.addLast(queue, run, details);
  queues.touch(queue);
}
