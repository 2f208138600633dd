/**
 * The times of jobs up to cluster version 10. A delayed job has one deadline in log time and another on the
 * wall clock, each with a margin, and the earlier one releases it. Each record of the leader's wall clock
 * replaces the one before.
 */
import { passWallDeadlines } from '../queues/cleanup/cleanup.ts';
import { findDelayed, moveJob } from '../queues/cleanup/retiming.ts';
import { dueAfter, timeAfter } from '../queues/runs/scheduling.ts';
import { type QueueRules, readWallTime } from '../queues/store.ts';
import { WALL_MARGIN_MS } from '../queues/tables/wall-clock.ts';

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
