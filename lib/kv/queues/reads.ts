import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { QueueSummary } from '../../storage/queue-hooks.ts';
import { describeKeepCompleted } from './completed/completed-retention.ts';
import { readResult } from './completed/result-read.ts';
import { describeKeepDead } from './dead-letters/retention.ts';
import { describeJob } from './listing/job-details.ts';
import { getJob, listJobs } from './listing/job-records.ts';
import { NEW_QUEUE, type Queue, UNSTORED_FIELDS } from './queue.ts';
import type { QueueDatabase } from './store.ts';
import { describeLimits, describeReachedLimit } from './take/limits.ts';
import { CLAIM_BYTES_MAX } from './take/take.ts';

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
  'queue.result': readResult,
};

export function summarizeQueue(database: QueueDatabase, queue: Queue): QueueSummary {
  const { queues, now, lagMs } = database;
  const { running, delayed, dead, bytes, published, acknowledged } = queue;
  const { maxAttempts, maxBytes, backoff } = queue;
  const oldestAt = queues.lists.findOldest(queue);
  const time = Math.floor(now + lagMs());
  const age = oldestAt === null ? 0 : Math.max(0, time - oldestAt);
  const history = queue.completedList > 0 && { completed: queue.completed };
  const counts = { ready: queue.ready + queue.isolated, running, delayed, dead, ...history, bytes };
  const options = { maxAttempts, maxBytes, backoff, paused: queue.paused === 1 };
  const summary = { queue: queue.name, ...counts, age, published, acknowledged, ...options };
  const suspects = queue.isolated + queue.waitingSuspects + queue.runningSuspects;
  const { crashed, repeating } = queue;
  return queues.rules.omitNewerFields({
    ...summary,
    suspects,
    crashed,
    repeating,
    ...describeOptions(queue),
    ...describeReachedLimit(queue, time),
  });
}

/** Returns the settings that replies omit while they have their defaults. */
export function describeOptions(
  queue: Queue,
): Pick<QueueSummary, 'keepDead' | 'keepCompleted' | 'redeliver' | 'rateLimit' | 'maxRunning'> {
  return {
    ...describeKeepDead(queue),
    ...describeKeepCompleted(queue),
    ...(queue.redeliver === 1 && { redeliver: true }),
    ...describeLimits(queue),
  };
}

function listDeadLetters(
  database: QueueDatabase,
  { queue: name, from, limit }: ParsedOperation<'queue.dead'>,
) {
  const { queues } = database;
  const queue = queues.catalog.find(name);
  if (queue === null) return { jobs: [], more: false };
  const found = queues.lists.listDead(queue, from, limit + 1);
  const jobs: object[] = [];
  let bytes = 0;
  for (const row of found.slice(0, limit)) {
    const [job, reason] = [row.run, String(row.details.reason)];
    const details = describeJob(database, queue, { job, row, claim: null });
    bytes += job.bytes + reason.length + (details.key?.length ?? 0);
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    const [value] = queues.values.read([job]);
    jobs.push({ id: job.id, value, attempts: job.attempts, reason, ...details });
  }
  return { jobs, more: jobs.length < found.length };
}
