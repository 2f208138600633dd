import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { QueueSummary } from '../../protocol/client/queue-fields.ts';
import { readLost } from './cleanup/running-removal.ts';
import { describeGroupLimit, describeGroupLimits } from './groups/gates.ts';
import { describeGroup, listGroups } from './listing/group-counts.ts';
import { getJob, listDeadLetters, listJobs, readResult } from './listing/job-records.ts';
import { countState, NEW_QUEUE, type Queue, UNSTORED_FIELDS } from './queue.ts';
import { describeSettings } from './settings.ts';
import type { QueueDatabase } from './store.ts';
import { describeReachedLimit } from './take/limits.ts';

/** The implementation of each read of a queue. A queue that does not exist reads as an empty one. */
export const QUEUE_READ_HANDLERS = {
  'queue.info'(database: QueueDatabase, { queue: name, group }: ParsedOperation<'queue.info'>) {
    const queue = database.queues.catalog.find(name);
    const [found, shown] = [queue !== null, queue ?? { ...NEW_QUEUE, name, ...UNSTORED_FIELDS }];
    if (group === null) return { found, ...summarizeQueue(database, shown) };
    const counts = describeGroup(database, shown, group.text);
    return { found, queue: name, ...counts, ...describeGroupLimit(database, shown, group.text) };
  },
  'queue.groups': listGroups,
  'queue.list'(database: QueueDatabase, { from, limit }: ParsedOperation<'queue.list'>) {
    const found = database.queues.catalog.list(from ?? '', limit + 1);
    const queues = found.slice(0, limit).map((queue) => summarizeQueue(database, queue));
    return { queues, more: found.length > limit };
  },
  'queue.dead': listDeadLetters,
  'queue.get': getJob,
  'queue.jobs': listJobs,
  'queue.result': readResult,
  'queue.lost': readLost,
};

export function summarizeQueue(database: QueueDatabase, queue: Queue): QueueSummary {
  const { queues, now, lagMs } = database;
  const { running, delayed, dead, bytes, published, acknowledged } = queue;
  const { maxAttempts, maxBytes, backoff, ...newerSettings } = describeSettings(queue);
  const oldestAt = queues.lists.findOldest(queue);
  const time = Math.floor(now + lagMs());
  const age = oldestAt === null ? 0 : Math.max(0, time - oldestAt);
  const history = queue.completedList > 0 && { completed: queue.completed };
  const counts = { ready: countState(queue, 'ready'), running, delayed, dead, ...history, bytes };
  const options = { maxAttempts, maxBytes, backoff, paused: queue.paused === 1 };
  const summary = { queue: queue.name, ...counts, age, published, acknowledged, ...options };
  const suspects = queue.isolated + queue.waitingSuspects + queue.runningSuspects;
  const { crashed, repeating, held, unforwarded } = queue;
  return queues.rules.omitNewerFields({
    ...summary,
    suspects,
    crashed,
    repeating,
    held,
    ...(unforwarded > 0 && { unforwarded }),
    ...(queues.rules.indexesGroups && delayed > 0 && queue.dueAt <= now && { overdue: true }),
    ...(queue.retrying > 0 && { retrying: queue.retrying }),
    ...newerSettings,
    ...describeGroupLimits(database, queue),
    ...describeReachedLimit(queue, time),
  });
}
