/**
 * Adds the jobs from before cluster version 6 to the index of locations. Clock entries do that in
 * pages while the queues are in use. A job that moves meanwhile gets its entry from that move.
 */
import { decodeJob, lastIdOf } from '../queues/job.ts';
import type { QueueStore } from '../queues/store.ts';
import { decodeClaim, weighRow } from '../queues/tables/claims.ts';
import { ROW_KINDS, rowKey, rowRange } from '../queues/tables/rows.ts';

/** This row holds the key at which the next page starts. */
const CURSOR_KEY = rowKey('upgradeCursor', []);
const END_KEY = rowRange('claim')[1];

/** Indexes the next rows, up to a weight of `budget`. */
export function indexOlderJobs({ index, locations, catalog }: QueueStore, budget: number): void {
  const from = Buffer.from(index.get(CURSOR_KEY) ?? rowKey('ready', []));
  const { rows, left, next } = readUpgradePage(index, [from, END_KEY], budget);
  for (const row of rows) {
    if (row.key[0] === ROW_KINDS.claim) locations.updateClaim(row.key, [], decodeClaim(row).jobs);
    else locations.add(lastIdOf(decodeJob(row.value)), row.key);
  }
  catalog.counters.isUpgrading = left > 0 ? 0 : 1;
  if (left > 0) index.remove(CURSOR_KEY);
  else index.put(CURSOR_KEY, next);
}

/** Returns the first rows of lists and claims in a range, what they leave of `budget`, and the key that follows them. */
export function readUpgradePage(
  index: QueueStore['index'],
  range: readonly [Buffer, Buffer],
  budget: number,
) {
  const rows = index.firstRows(range, budget, weighRow);
  const next = Buffer.concat([rows.at(-1)?.key ?? range[0], Buffer.of(0)]);
  return { rows, left: rows.reduce((left, row) => left - weighRow(row), budget), next };
}
