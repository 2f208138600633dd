import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { QueueHooks } from '../../storage/queue-hooks.ts';
import { summarizeQueue } from './reads.ts';
import type { QueueDatabase } from './store.ts';
import { findEligibleJobs } from './take.ts';
import { WALL_TOLERANCE_MS } from './wall-clock.ts';

export function createQueueHooks(database: QueueDatabase): QueueHooks {
  const { queues } = database;
  const { catalog, claims, values, wallClock, activity } = queues;
  return {
    activity,
    get count() {
      return catalog.count;
    },
    get hasWallDeadlines() {
      return wallClock.hasDeadlines;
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
    previewTake({ queue: name, lease, serial }) {
      if (!database.state.leases.find(lease)) return 'decided';
      const worker = claims.findWorker(lease);
      if (worker && serial !== null && serial <= worker.serial) return 'decided';
      return findEligibleJobs(queues, catalog.find(name), lease, worker);
    },
    readClaim(name, id) {
      const queue = catalog.find(name);
      const jobs = (queue && claims.find(queue.id, id))?.jobs ?? [];
      const found = values.read(jobs);
      return jobs.map((job, i) => ({ id: job.id, attempt: job.attempts, value: found[i] as Raw }));
    },
    list: (from, limit) => catalog.list(from, limit).map((it) => summarizeQueue(database, it)),
  };
}
