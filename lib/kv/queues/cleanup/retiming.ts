/** Gives a single time to the delayed jobs that also have a deadline on the wall clock, in pages. */
import { WALL_TOLERANCE_MS } from '../../../raft/log-clock.ts';
import { holdBack } from '../groups/turns.ts';
import { dueAt } from '../repeat/repetition.ts';
import type { Due } from '../runs/scheduling.ts';
import type { QueueDatabase, QueueRules } from '../store.ts';
import { WALL_MARGIN_MS, type WallDeadline } from '../tables/wall-clock.ts';
import { DEADLINES_PER_ENTRY } from './cleanup.ts';
import { dropIfPurged } from './group-purge.ts';

/** Such a job is from cluster version 10, or got its `at` while the clocks were behind. */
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
export function findDelayed({ queues }: QueueDatabase, { lastId, queueId }: WallDeadline) {
  const [queue, key] = [queues.catalog.findById(queueId), queues.locations.findByLastId(lastId)];
  const row = queue && key && queues.lists.find(queue, key);
  return queue && row ? { queue, row } : null;
}

/** Makes a delayed job ready. With `isRetimed`, one that is not due gets a single time instead. */
export function moveJob(database: QueueDatabase, deadline: WallDeadline, isRetimed: boolean): void {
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
