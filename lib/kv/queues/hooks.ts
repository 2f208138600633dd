import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { DeliveredJob, QueueHooks, UnplannedTick } from '../../storage/queue-hooks.ts';
import { type Job, NO_EXTRAS } from './job.ts';
import { summarizeQueue } from './reads.ts';
import { isEnabled, type QueueDatabase, type QueueStore } from './store.ts';
import { findEligibleJobs } from './take.ts';
import { WALL_TOLERANCE_MS } from './wall-clock.ts';

export function createQueueHooks(database: QueueDatabase): QueueHooks {
  const { queues } = database;
  const { catalog, claims, values, wallClock, keys, activity, crashes } = queues;
  return {
    activity,
    crashes,
    get count() {
      return catalog.count;
    },
    get hasWallDeadlines() {
      return wallClock.hasDeadlines;
    },
    get usesWallClock() {
      return queues.hasJobControl && catalog.count > 0;
    },
    isWallClockStale(wallMs) {
      if (!queues.hasJobControl) return false;
      const estimate = wallClock.estimate(database.now + database.lagMs());
      return estimate === null || Math.abs(estimate - wallMs) > WALL_TOLERANCE_MS;
    },
    countReady(name) {
      const queue = catalog.find(name);
      if (queue === null || queue.paused === 1) return { ready: 0, isolated: 0 };
      return { ready: queue.ready + queue.isolated, isolated: queue.isolated };
    },
    previewTake(take) {
      const { queue: name, lease, serial } = take;
      if (!database.state.leases.has(lease)) return 'decided';
      const worker = claims.findWorker(lease);
      if (worker && serial !== null && serial <= worker.serial) return 'decided';
      return findEligibleJobs(database, catalog.find(name), take, worker);
    },
    readClaim(name, id) {
      const queue = catalog.find(name);
      const jobs = (queue && claims.find(queue.id, id))?.jobs ?? [];
      const found = values.read(jobs);
      return jobs.map((job, i) => toDeliveredJob(queues, job, found[i] as Raw));
    },
    findMaxAttempts: (name) =>
      isEnabled(database, 'jobTimes') ? (catalog.find(name)?.maxAttempts ?? null) : null,
    get unplannedCount() {
      return catalog.counters.unplanned;
    },
    isUnplanned: (serial) => keys.findUnplanned(serial) !== null,
    listUnplanned: (from, limit) =>
      keys.listUnplanned(from, limit).map(({ serial, id }) => toUnplannedTick(queues, serial, id)),
    list: (from, limit) => catalog.list(from, limit).map((it) => summarizeQueue(database, it)),
  };
}

function toDeliveredJob({ keys }: QueueStore, job: Job, value: Raw): DeliveredJob {
  const { id, attempts: attempt, publishedAt, extras } = job;
  const common = publishedAt > 0 ? { id, attempt, value, publishedAt } : { id, attempt, value };
  if (extras === NO_EXTRAS) return common;
  const { hasKey, maxAttempts, crashes } = extras;
  return {
    ...common,
    ...(hasKey && { key: keys.read(id).key }),
    ...(maxAttempts > 0 && { maxAttempts }),
    ...(crashes > 0 && { crashes }),
  };
}

function toUnplannedTick({ keys, catalog }: QueueStore, serial: number, id: number): UnplannedTick {
  const { queueId, key, repeat, tick: afterMs } = keys.read(id);
  const { cron, timeZone } = repeat as Pick<UnplannedTick, 'cron' | 'timeZone'>;
  return { serial, queue: catalog.findById(queueId)?.name ?? '', key, cron, timeZone, afterMs };
}
