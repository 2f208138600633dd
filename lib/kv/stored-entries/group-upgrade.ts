/**
 * Counts and indexes the jobs of the groups from before cluster version 11, and counts the retries. Clock entries do
 * that in pages while the queues are in use. A row behind the cursor is counted when it changes, and any other when the cursor reaches it.
 */
import type { Row } from '../engine/store.ts';
import { readU48BE } from '../engine/u48.ts';
import { decodeJob, isRetry } from '../queues/job.ts';
import type { QueueStore } from '../queues/store.ts';
import { countClaimJobs, decodeClaim } from '../queues/tables/claims.ts';
import { GROUP_CURSOR_KEY } from '../queues/tables/job-groups.ts';
import { decodeListRow } from '../queues/tables/job-lists.ts';
import { readOwner } from '../queues/tables/locations.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange } from '../queues/tables/rows.ts';

const KINDS = ['delayed', 'dead', 'claim', 'held'] as const;

export function startGroupUpgrade({ catalog, groups, index }: QueueStore): void {
  groups.isEnabled = true;
  // A deleted queue can have rows left.
  const hasWork = catalog.list('', catalog.count).some((it) => it.usesGroups + it.delayed > 0);
  if (!hasWork && catalog.counters.tasks === 0) return;
  catalog.counters.isIndexingGroups = 1;
  index.put(GROUP_CURSOR_KEY, rowKey('delayed', []));
}

/** Indexes about `budget` jobs. It waits until earlier purges and deletions have removed their rows, which must not count. */
export function indexOlderGroups(
  { catalog, groups, index, tasks }: QueueStore,
  budget: number,
): void {
  if (catalog.counters.isIndexingGroups === 0 || tasks.count > 0) return;
  let [cursor, left] = [Buffer.from(index.require(GROUP_CURSOR_KEY)), budget];
  const byLists = new Map(catalog.totals.delaying.map((queue) => [queue.lists, queue]));
  for (const kind of KINDS.filter((it) => ROW_KINDS[it] >= Number(cursor[0]))) {
    const from = cursor[0] === ROW_KINDS[kind] ? cursor : rowKey(kind, []);
    const weigh = ({ value }: Row): number => (kind === 'claim' ? countClaimJobs(value) : 1);
    const rows = index.firstRows([from, rowRange(kind)[1]], left, weigh);
    const last = rows.at(-1);
    if (last) cursor = Buffer.concat([last.key, Buffer.of(0)]);
    index.put(GROUP_CURSOR_KEY, cursor);
    for (const row of rows) {
      left -= weigh(row);
      const claim =
        kind === 'claim' &&
        decodeClaim(readOwner(row.key), readU48BE(row.key, fieldOffset(1)), row.value);
      if (claim) groups.trackRunning(claim, claim.jobs, 1);
      else groups.track(decodeListRow(row), 1);
      const queue = kind === 'delayed' && byLists.get(readOwner(row.key));
      if (!queue || !isRetry(decodeJob(row.value))) continue;
      queue.retrying += 1;
      catalog.touch(queue);
    }
    if (left <= 0) return;
  }
  catalog.counters.isIndexingGroups = 0;
  index.remove(GROUP_CURSOR_KEY);
}
