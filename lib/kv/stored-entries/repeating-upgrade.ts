/**
 * Adds the repeating jobs from before cluster version 8 to their index (job-keys.ts). Clock entries do
 * that in pages while the queues are in use.
 */
import { readU48BE } from '../engine/u48.ts';
import type { QueueStore } from '../queues/store.ts';
import { fieldOffset, rowKey, rowRange } from '../queues/tables/rows.ts';

/** Examines up to `limit` jobs that have keys. */
export function listOlderRepeatingJobs(queues: QueueStore, limit: number): void {
  const { catalog, index, keys } = queues;
  const from = rowKey('keyEntry', [catalog.counters.unlistedFrom]);
  const rows = index.firstRows([from, rowRange('keyEntry')[1]], limit + 1);
  const ids = rows.map(({ key }) => readU48BE(key, fieldOffset(0)));
  catalog.counters.unlistedFrom = ids[limit] ?? 0;
  for (const id of ids.slice(0, limit)) {
    const entry = keys.read(id);
    const queue = entry.repeat && !entry.isListed ? catalog.findById(entry.queueId) : null;
    const found = queue && queues.findJob(queue, id);
    if (!queue || !found) continue;
    keys.update(queue, id, entry, { isListed: true });
    if (found.claim) queue.runningRepeating += 1;
    catalog.touch(queue);
  }
}
