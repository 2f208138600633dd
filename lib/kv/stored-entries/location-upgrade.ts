/**
 * Adds the jobs from before cluster version 6 to the index of locations. Clock entries do that in
 * pages while the queues are in use. A job that moves meanwhile gets its entry from that move.
 */
import { decodeJob, lastIdOf } from '../queues/job.ts';
import type { QueueStore } from '../queues/store.ts';
import { decodeClaimJobs } from '../queues/tables/claims.ts';
import { ROW_KINDS, rowKey, rowRange } from '../queues/tables/rows.ts';

/** This row holds the key at which the next page starts. */
const CURSOR_KEY = rowKey('upgradeCursor', []);
const END_KEY = rowRange('claim')[1];

/** Indexes the next rows, up to a weight of `budget`, and returns the part of it that was used. */
export function indexOlderJobs({ index, locations, catalog }: QueueStore, budget: number): number {
  const from = Buffer.from(index.get(CURSOR_KEY) ?? rowKey('ready', []));
  let [used, lastKey] = [0, from as Buffer];
  const weigh = ({ key, value }: { key: Buffer; value: Buffer }): number =>
    key[0] === ROW_KINDS.claim ? decodeClaimJobs(value).length : 1;
  for (const row of index.firstRows([from, END_KEY], budget, weigh)) {
    const { key, value } = row;
    if (key[0] === ROW_KINDS.claim) locations.updateClaim(key, [], decodeClaimJobs(value));
    else locations.add(lastIdOf(decodeJob(value)), key);
    used += weigh(row);
    lastKey = key;
  }
  catalog.counters.isUpgrading = used < budget ? 0 : 1;
  if (used < budget) index.remove(CURSOR_KEY);
  else index.put(CURSOR_KEY, Buffer.concat([lastKey, Buffer.from([0])]));
  return used;
}
