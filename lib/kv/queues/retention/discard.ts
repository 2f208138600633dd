/** Removes what is left of jobs that are in no list or claim. Every job that leaves a queue passes through here. */

import { releaseKey } from '../groups/kept-keys.ts';
import { leaveGroups } from '../groups/turns.ts';
import type { Job } from '../job.ts';
import { countLabelBytes, type Label } from '../labels.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import type { KeyEntry } from '../tables/job-keys.ts';

/** @param queue Null if the jobs no longer count toward any queue. */
export function discard(database: QueueDatabase, queue: Queue | null, runs: readonly Job[]): void {
  for (const run of runs) discardDetails(database, queue, run);
  database.queues.values.remove(runs);
  database.queues.awaited.onDiscarded(runs);
}

/** Like `discard`, but keeps the values, which no longer count toward `bytes`. */
export function discardDetails(database: QueueDatabase, queue: Queue | null, run: Job): void {
  const { values, reasons, progress, keys } = database.queues;
  if (queue) queue.bytes -= run.bytes || values.measure(run).reduce((a, b) => a + b);
  reasons.clear(queue, run);
  progress.clear(run);
  if (run.extras.hasKey) discardKeyEntry(database.queues, queue, run.id);
  if (run.labels === null) return;
  if (queue) queue.keyBytes -= countLabelBytes(run.labels);
  for (let i = 0; i < run.count; i += 1) keys.removeLabelled(run.labels[i] as Label, run.id + i);
  if (run.extras.isRemoved) releaseKey(database, queue, run);
  leaveGroups(database, run);
}

export function discardKeyEntry(queues: QueueStore, queue: Queue | null, id: number): KeyEntry {
  const entry = queues.keys.remove(queue, id);
  if (entry.successor) queues.values.removeSuccessor(id);
  if (queue) queue.bytes -= entry.successor?.bytes ?? 0;
  return entry;
}
