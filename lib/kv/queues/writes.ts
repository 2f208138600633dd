import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import { QUEUES_MAX, type Queue } from './catalog.ts';
import { startTask } from './cleanup.ts';
import { tooManyQueues } from './errors.ts';
import { publish } from './publish.ts';
import { acknowledge, release } from './settle.ts';
import { isEnabled, type QueueDatabase, type QueueStore } from './store.ts';
import { take } from './take.ts';

/** The implementation of each write of a queue. See `WriteHandlers` in ../writes.ts. */
export const QUEUE_WRITE_HANDLERS = {
  'queue.publish': publish,
  'queue.take': take,
  'queue.ack': acknowledge,
  'queue.release': release,
  'queue.configure': configure,
  'queue.retry': retryDead,
  'queue.purge'({ queues }: QueueDatabase, { queue: name }: ParsedOperation<'queue.purge'>) {
    const queue = queues.catalog.find(name);
    return { purged: queue ? purge(queues, queue) : 0 };
  },
  'queue.delete'(database: QueueDatabase, { queue: name }: ParsedOperation<'queue.delete'>) {
    const { queues } = database;
    const queue = queues.catalog.find(name);
    if (queue === null) return { deleted: false };
    purge(queues, queue);
    queues.catalog.remove(queue);
    startTask(queues, { kind: 'claims', target: queue.id });
    if (isEnabled(database, 'onceKeyRemoval'))
      startTask(queues, { kind: 'onceKeys', target: queue.id });
    return { deleted: true };
  },
};

function configure({ queues }: QueueDatabase, command: ParsedOperation<'queue.configure'>) {
  const { catalog } = queues;
  const existing = catalog.find(command.queue);
  if (!existing && catalog.count >= QUEUES_MAX) return tooManyQueues(command.queue, QUEUES_MAX);
  const queue = existing ?? catalog.create(command.queue);
  queue.maxAttempts = command.maxAttempts ?? queue.maxAttempts;
  queue.maxBytes = command.maxBytes ?? queue.maxBytes;
  queue.backoff = command.backoff ?? queue.backoff;
  queues.touch(queue);
  return { maxAttempts: queue.maxAttempts, maxBytes: queue.maxBytes, backoff: queue.backoff };
}

/**
 * Makes dead letters ready again, with all their attempts. Without `ids` it handles one page, and
 * `next` is the `from` of the next page.
 */
function retryDead({ queues, now }: QueueDatabase, command: ParsedOperation<'queue.retry'>) {
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return { retried: 0, next: null };
  const ids =
    command.ids ??
    queues.lists.listDead(queue, command.from, JOBS_PER_OPERATION_MAX + 1).map(({ job }) => job.id);
  let retried = 0;
  for (const id of ids.slice(0, JOBS_PER_OPERATION_MAX)) {
    const job = queues.lists.removeDead(queue, id);
    if (job === null) continue;
    queues.lists.add(queue, 'ready', { ...job, attempts: 0, readyAt: now });
    retried += 1;
  }
  queues.touch(queue);
  return { retried, next: ids[JOBS_PER_OPERATION_MAX] ?? null };
}

/** Gives a queue new, empty lists, and returns the number of jobs in the old ones. */
function purge(queues: QueueStore, queue: Queue): number {
  const { lists, ready, isolated, delayed, dead } = queue;
  Object.assign(queue, { ready: 0, isolated: 0, delayed: 0, dead: 0, dueAt: 0, reasonBytes: 0 });
  queue.lists = queues.catalog.allocateNumber();
  queue.bytes = queue.runningBytes;
  queue.readyFrom = queue.oldestAt = null;
  queues.touch(queue);
  startTask(queues, { kind: 'lists', target: lists });
  return ready + isolated + delayed + dead;
}
