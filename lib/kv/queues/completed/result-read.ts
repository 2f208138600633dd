import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { ResultReply } from '../../../storage/queue-hooks.ts';
import { type Job, lastIdOf } from '../job.ts';
import type { Queue } from '../queue.ts';
import { findContinuation } from '../settle/run-end.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { findJob } from '../tables/lookup.ts';
import { jobCompleted, jobFailed, jobGone, jobRepeats, keepsNoResults } from './result-replies.ts';

const NOT_COMPLETED: ResultReply = { ok: true, completed: false };

type Neighbors = { readonly queue: Queue; readonly writes: number; readonly runs: readonly Job[] };

/**
 * The claim or run of the last unfinished job that was read. Callers ask for the jobs of a batch together,
 * and each read would otherwise scan the index and decode the whole claim again.
 */
const LAST_NEIGHBORS = new WeakMap<QueueStore, Neighbors>();

/** Implements `queue.result` without its wait (lib/server/parked/result-waits.ts). */
export function readResult(
  { queues }: QueueDatabase,
  { queue: name, job: id }: ParsedOperation<'queue.result'>,
): ResultReply {
  const queue = queues.catalog.find(name);
  if (queue?.completedList && isKnownUnfinished(queues, queue, id)) return NOT_COMPLETED;
  const found = queue && findJob(queues, queue, id);
  if (found?.row?.list === 'dead') return jobFailed(name, id, String(found.row.details.reason));
  if (!queue?.completedList) return keepsNoResults(name);
  if (found === null) {
    const record = queues.completed.find(queue, id);
    return record ? jobCompleted(name, record.completed) : jobGone(name, id);
  }
  const runs = found.claim ? found.claim.jobs : [found.row.run];
  LAST_NEIGHBORS.set(queues, { queue, writes: queues.index.writes, runs });
  const entry = findContinuation(queues, found.job);
  return (entry?.successor ?? entry)?.repeat ? jobRepeats(name, id) : NOT_COMPLETED;
}

/** A job with a key may repeat, so it is always looked up. */
function isKnownUnfinished(queues: QueueStore, queue: Queue, id: number): boolean {
  const last = LAST_NEIGHBORS.get(queues);
  if (last?.queue !== queue || last.writes !== queues.index.writes) return false;
  return last.runs.some((run) => run.id <= id && id <= lastIdOf(run) && !run.extras.hasKey);
}
