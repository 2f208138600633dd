import type { Key, ParsedOperation } from '../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { promoteDue, startTask } from './cleanup/cleanup.ts';
import { purge, purgeAll, removeJobs } from './cleanup/removal.ts';
import { forwardNotices, setDeadLetterQueue } from './dead-letters/notices.ts';
import { retryDead } from './dead-letters/retry-dead.ts';
import { ENDLESS, setPause, sweepGates } from './groups/gates.ts';
import { promoteJobs } from './publish/promotion.ts';
import { publish } from './publish/publish.ts';
import type { Queue } from './queue.ts';
import { planTicks } from './repeat/repetition.ts';
import { retrimCompleted, trimToCount } from './retention/completed-retention.ts';
import { hasDueBacklog } from './runs/scheduling.ts';
import { changeSettings, describeSettings } from './settings.ts';
import { acknowledge, release } from './settle/settle.ts';
import type { QueueDatabase, QueueStore } from './store.ts';
import { findCreationError } from './tables/catalog.ts';
import { take } from './take/take.ts';

/** The implementation of each write of a queue. See `WriteHandlers` in ../writes.ts. */
export const QUEUE_WRITE_HANDLERS = {
  'queue.publish'(database: QueueDatabase, command: ParsedOperation<'queue.publish'>) {
    const result = publish(database, command);
    const queue = 'ok' in result ? null : database.queues.catalog.find(command.queue);
    // Publishers could otherwise extend the backlog faster than clock entries shorten it.
    if (queue?.usesGroups && hasDueBacklog(database, queue))
      promoteDue(database, queue, command.values.length);
    return result;
  },
  'queue.take': take,
  'queue.ack': acknowledge,
  'queue.release': release,
  'queue.progress': reportProgress,
  'queue.trim': trimToCount,
  'queue.forward': forwardNotices,
  'queue.configure': configure,
  'queue.retry': retryDead,
  'queue.promote': promoteJobs,
  'queue.remove': removeJobs,
  'queue.plan': planTicks,
  'queue.purge': purge,
  'queue.pause'(database: QueueDatabase, command: ParsedOperation<'queue.pause'>) {
    const queue = findOrCreate(database.queues, command);
    const end = command.for === null ? ENDLESS : database.now + command.for;
    return 'ok' in queue ? queue : setPaused(database, queue, command.group, end);
  },
  'queue.resume'(database: QueueDatabase, { queue, group }: ParsedOperation<'queue.resume'>) {
    return setPaused(database, database.queues.catalog.find(queue), group, null);
  },
  'queue.delete'(database: QueueDatabase, { queue: name }: ParsedOperation<'queue.delete'>) {
    const { queues } = database;
    const queue = queues.catalog.find(name);
    if (queue === null) return { deleted: false };
    purgeAll(database, queue);
    setDeadLetterQueue(queues, queue, '', null);
    queues.catalog.remove(queue);
    startTask(database, { kind: 'claims', target: queue.id });
    if (queues.rules.removesOnceKeys) startTask(database, { kind: 'onceKeys', target: queue.id });
    if (queue.gateBytes > 0) sweepGates(database, queue.id, '');
    return { deleted: true };
  },
};

function findOrCreate(
  { catalog }: QueueStore,
  command: ParsedOperation<'queue.pause' | 'queue.configure'>,
): Queue | ErrorReply {
  const existing = catalog.find(command.queue);
  if (existing) return existing;
  return findCreationError(catalog, command) ?? catalog.create(command.queue, command.owner ?? 0);
}

function reportProgress(
  { queues }: QueueDatabase,
  command: ParsedOperation<'queue.progress'>,
): { readonly lost: readonly number[] } {
  const queue = queues.catalog.find(command.queue);
  const claim = queue && queues.claims.find(queue.id, command.claim);
  const job = claim?.jobs.find(({ id }) => id === command.job);
  if (!claim || !job || job.extras.isRemoved) return { lost: [command.job] };
  const report = { queueId: claim.queueId, claim: claim.id, serial: command.serial ?? 0 };
  const isFirst = !job.extras.hasProgress;
  if (!queues.progress.isOutdated(job, report))
    queues.progress.set(job, report, command.value.bytes);
  // The claim stores the job's new flag.
  if (isFirst) queues.claims.shrink(claim, claim.jobs);
  return { lost: [] };
}

/** Pauses a queue or a group until `end`, or with null, resumes it. */
function setPaused(
  database: QueueDatabase,
  queue: Queue | null,
  group: Key | null,
  end: number | null,
) {
  if (queue) {
    if (group) setPause(database, queue, group.text, end);
    else queue.paused = end === null ? 0 : 1;
    database.queues.touch(queue);
  }
  return { paused: end !== null };
}

function configure(database: QueueDatabase, command: ParsedOperation<'queue.configure'>) {
  const queue = findOrCreate(database.queues, command);
  if ('ok' in queue) return queue;
  changeSettings(database, queue, command);
  retrimCompleted(database, queue, JOBS_PER_OPERATION_MAX);
  database.queues.touch(queue);
  return describeSettings(queue);
}
