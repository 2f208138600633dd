import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { QueueSummary } from '../../storage/queue-hooks.ts';
import { getJob, listJobs } from './job-records.ts';
import { NEW_QUEUE, type Queue, UNSTORED_FIELDS } from './queue.ts';
import type { QueueDatabase } from './store.ts';
import { CLAIM_BYTES_MAX } from './take.ts';

/** The implementation of each read of a queue. A queue that does not exist reads as an empty one. */
export const QUEUE_READ_HANDLERS = {
  'queue.info'(database: QueueDatabase, { queue: name }: ParsedOperation<'queue.info'>) {
    const queue = database.queues.catalog.find(name);
    const shown = queue ?? { ...NEW_QUEUE, name, ...UNSTORED_FIELDS };
    return { found: queue !== null, ...summarizeQueue(database, shown) };
  },
  'queue.list'(database: QueueDatabase, { from, limit }: ParsedOperation<'queue.list'>) {
    const found = database.queues.catalog.list(from ?? '', limit + 1);
    const queues = found.slice(0, limit).map((queue) => summarizeQueue(database, queue));
    return { queues, more: found.length > limit };
  },
  'queue.dead': listDeadLetters,
  'queue.get': getJob,
  'queue.jobs': listJobs,
};

export function summarizeQueue({ queues, now, lagMs }: QueueDatabase, queue: Queue): QueueSummary {
  const { running, delayed, dead, bytes, published, acknowledged } = queue;
  const { maxAttempts, maxBytes, backoff } = queue;
  const oldestAt = queues.lists.findOldest(queue);
  const age = oldestAt === null ? 0 : Math.max(0, Math.floor(now + lagMs() - oldestAt));
  const counts = { ready: queue.ready + queue.isolated, running, delayed, dead, bytes };
  const options = { maxAttempts, maxBytes, backoff, paused: queue.paused === 1 };
  return { queue: queue.name, ...counts, age, published, acknowledged, ...options };
}

function listDeadLetters(
  { queues }: QueueDatabase,
  { queue: name, from, limit }: ParsedOperation<'queue.dead'>,
) {
  const queue = queues.catalog.find(name);
  const found = queue ? queues.lists.listDead(queue, from, limit + 1) : [];
  const jobs: object[] = [];
  let bytes = 0;
  for (const { run: job, details } of found.slice(0, limit)) {
    const reason = String(details.reason);
    bytes += job.bytes + reason.length;
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push({ id: job.id, value: queues.values.read([job])[0], attempts: job.attempts, reason });
  }
  return { jobs, more: jobs.length < found.length };
}
