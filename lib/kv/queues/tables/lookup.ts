import { readU48BE } from '../../engine/u48.ts';
import { type Job, sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueStore } from '../store.ts';
import type { Claim } from './claims.ts';
import type { ListRow } from './list-rows.ts';
import { readOwner } from './locations.ts';
import { fieldOffset, ROW_KINDS } from './rows.ts';

/** A job with the claim or the row of a list that holds it. */
export type FoundJob =
  | { readonly job: Job; readonly claim: Claim; readonly row: null }
  | { readonly job: Job; readonly claim: null; readonly row: ListRow };

/** Returns null if the queue has no job with this ID. */
export function findJob(queues: QueueStore, queue: Queue, id: number): FoundJob | null {
  const key = queues.locations.find(id);
  if (key === null) return null;
  if (key[0] !== ROW_KINDS.claim) {
    const row = queues.lists.find(queue, key);
    if (row === null || id < row.run.id) return null;
    return { job: sliceRun(row.run, id - row.run.id, 1), claim: null, row };
  }
  if (readOwner(key) !== queue.id) return null;
  const claim = queues.claims.find(queue.id, readU48BE(key, fieldOffset(1)));
  const job = claim?.jobs.find((held) => held.id === id);
  return claim && job ? { job, claim, row: null } : null;
}

/** Returns the ready, delayed or running job that has this key, or null. */
export function findKeyHolder(queues: QueueStore, queue: Queue, key: string): FoundJob | null {
  const id = queues.keys.findId(queue.id, key);
  const found = id === null ? null : findJob(queues, queue, id);
  return found?.row?.list === 'dead' ? null : found;
}

/** Returns the ready or delayed job that has this unique key, or null. */
export function findUniqueJob(queues: QueueStore, queue: Queue, key: Uint8Array): FoundJob | null {
  const id = queues.lists.findUnique(queue, key);
  return id === null ? null : findJob(queues, queue, id);
}
