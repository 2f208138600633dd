import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { QueueHooks } from '../../storage/queue-hooks.ts';
import { summarizeQueue } from './reads.ts';
import type { QueueDatabase } from './store.ts';

export function createQueueHooks(database: QueueDatabase): QueueHooks {
  const { catalog, claims, values, activity } = database.queues;
  return {
    activity,
    get count() {
      return catalog.count;
    },
    countReady(name) {
      const { ready = 0, isolated = 0 } = catalog.find(name) ?? {};
      return { ready: ready + isolated, isolated };
    },
    previewTake({ lease, serial }) {
      if (!database.state.leases.find(lease)) return 'decided';
      const worker = claims.findWorker(lease);
      if (worker && serial !== null && serial <= worker.serial) return 'decided';
      return worker?.holdsIsolatedJob ? 'ordinary' : 'any';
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
