/**
 * The keys of the running jobs that have been removed, from cluster version 11:
 *
 *     keptKey    u48 queue ID    key
 *
 * A publish finds such a key free, but its job gets the flag `awaitsKey`. That job joins its group as
 * usual, and job-lists.ts holds it wherever it would become ready, until the removed one has ended.
 */

import { PRESENT } from '../../engine/store.ts';
import { type Job, setExtras } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { waitsOnlyForKey } from '../tables/list-rows.ts';
import { textKey } from '../tables/rows.ts';
import { holdBack } from './turns.ts';

export function keepKey({ keys, index }: QueueStore, { id, labels }: Job): void {
  const label = labels?.[0];
  if (label?.key == null) return;
  keys.removeLabelled(label, id);
  index.put(textKey('keptKey', label.queueId, label.key), PRESENT);
}

export function isKeyKept({ index }: QueueStore, queue: Queue, key: string | null): boolean {
  if (queue.stopping === 0 || key === null) return false;
  return index.get(textKey('keptKey', queue.id, key)) !== null;
}

/** Ends `keepKey`, and lets the job start that has been published with the key since. */
export function releaseKey(database: QueueDatabase, queue: Queue | null, { labels }: Job): void {
  const [{ queues, now }, label] = [database, labels?.[0]];
  if (label?.key == null) return;
  queues.index.remove(textKey('keptKey', label.queueId, label.key));
  const next = queue && queues.findKeyHolder(queue, label.key);
  if (!queue || !next?.row) return;
  const { job, row } = next;
  setExtras(job, { awaitsKey: false });
  if (!waitsOnlyForKey(row)) return void queues.lists.replaceJob(queue, row, job);
  queues.lists.remove(queue, row);
  if (!holdBack(database, queue, job, row.details))
    queues.lists.addLast(queue, job, row.details, now);
}
