/**
 * Counts and indexes the jobs of the groups from before cluster version 11, and counts the retries. Clock entries do
 * that in pages while the queues are in use. A row behind the cursor is counted when it changes, and any other when the cursor reaches it.
 */

import { decodeJob, isRetry } from '../queues/job.ts';
import type { QueueStore } from '../queues/store.ts';
import { decodeClaim } from '../queues/tables/claims.ts';
import { GROUP_CURSOR_KEY } from '../queues/tables/job-groups.ts';
import { decodeListRow } from '../queues/tables/list-rows.ts';
import { readOwner } from '../queues/tables/locations.ts';
import { ROW_KINDS, rowKey, rowRange } from '../queues/tables/rows.ts';
import { readUpgradePage } from './location-upgrade.ts';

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
  const byLists = new Map(catalog.totals.delaying.map((queue) => [queue.lists, queue]));
  let left = budget;
  // The delayed jobs, the dead letters and the claims are adjacent.
  for (const [from, to] of [
    [rowKey('delayed', []), rowRange('claim')[1]],
    rowRange('held'),
  ] as const) {
    const cursor = Buffer.from(index.require(GROUP_CURSOR_KEY));
    if (cursor.compare(to) >= 0) continue;
    const page = readUpgradePage(index, [cursor.compare(from) > 0 ? cursor : from, to], left);
    index.put(GROUP_CURSOR_KEY, page.next);
    for (const row of page.rows) {
      const claim = row.key[0] === ROW_KINDS.claim && decodeClaim(row);
      if (claim) groups.trackRunning(claim, claim.jobs, 1);
      else groups.track(decodeListRow(row), 1);
      const queue = row.key[0] === ROW_KINDS.delayed && byLists.get(readOwner(row.key));
      if (!queue || !isRetry(decodeJob(row.value))) continue;
      queue.retrying += 1;
      catalog.touch(queue);
    }
    left = page.left;
    if (left <= 0) return;
  }
  catalog.counters.isIndexingGroups = 0;
  index.remove(GROUP_CURSOR_KEY);
}
