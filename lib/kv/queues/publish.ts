import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { QUEUES_MAX } from './catalog.ts';
import { queueFull, tooManyQueues, wallClockUnknown } from './errors.ts';
import { allocateJobIds } from './job-ids.ts';
import type { ListRow } from './list-rows.ts';
import { findUniqueJob } from './lookup.ts';
import { type IdRange, ONCE_WINDOW_MS } from './once-keys.ts';
import { NEW_QUEUE, type Queue } from './queue.ts';
import { schedule, timeAfter } from './scheduling.ts';
import { isEnabled, type QueueDatabase, type QueueStore } from './store.ts';

type Publish = ParsedOperation<'queue.publish'>;
type Published = { readonly ids: readonly number[]; readonly added?: boolean };

/** Adds all the jobs or none. */
export function publish(database: QueueDatabase, command: Publish): Published | ErrorReply {
  const { queues, now } = database;
  const { queue: name, once, unique } = command;
  const { catalog, onceKeys } = queues;
  const existing = catalog.find(name);
  const earlier = existing && once && onceKeys.find(existing.id, once.bytes);
  if (earlier) return toResult(queues, earlier, false);
  if (existing === null && catalog.count >= QUEUES_MAX) return tooManyQueues(name, QUEUES_MAX);
  const delayMs = findDelay(database, command);
  if (delayMs === null) return wallClockUnknown();
  const waiting = existing && unique && findUniqueJob(queues, existing, unique.bytes);
  const { bytes, maxBytes } = existing ?? NEW_QUEUE;
  const growth = findGrowth(command, waiting ? measureJob(queues, waiting) : null);
  if (growth > 0 && bytes + growth > maxBytes) return queueFull(name, bytes, growth, maxBytes);

  const queue = existing ?? catalog.create(name);
  const count = command.values.length;
  const ids = { first: waiting?.run.id ?? allocateJobIds(database, count), count };
  if (waiting && command.replace) {
    queues.lists.remove(queue, waiting);
    queues.discard(queue, [waiting.run]);
  }
  if (!waiting || command.replace) addJobs(database, queue, command, ids.first, delayMs, !waiting);
  if (once) {
    const isRemovable = isEnabled(database, 'onceKeyRemoval');
    const expiresAt = timeAfter(now, command.window ?? ONCE_WINDOW_MS);
    onceKeys.add(queue.id, once.bytes, ids, expiresAt, isRemovable);
  }
  if (!waiting) queue.published += count;
  queues.touch(queue);
  return toResult(queues, ids, !waiting);
}

function addJobs(
  database: QueueDatabase,
  queue: Queue,
  command: Publish,
  firstId: number,
  delayMs: number,
  isNew: boolean,
): void {
  const { values, priority, unique } = command;
  for (const run of database.queues.values.add(firstId, values, priority))
    schedule(database, queue, run, delayMs, isNew, unique?.bytes);
  queue.bytes += countBytes(command);
}

/** Returns null if the publish names a time, but no clock entry has recorded the wall clock yet. */
function findDelay({ queues, now }: QueueDatabase, { delay, at }: Publish): number | null {
  if (at === null) return delay ?? 0;
  const wallMs = queues.wallClock.estimate(now);
  return wallMs === null ? null : Math.max(0, at - wallMs);
}

/**
 * Returns the change in the size of the queue, as it counts against `maxBytes`.
 *
 * @param waitingBytes The size of the job that has the unique key, or null if there is none.
 */
export function findGrowth(command: Publish, waitingBytes: number | null): number {
  if (waitingBytes === null) return countBytes(command);
  return command.replace ? countBytes(command) - waitingBytes : 0;
}

export function measureJob({ values }: QueueStore, { run }: ListRow): number {
  return values.measure(run)[0] as number;
}

function countBytes({ values }: Publish): number {
  let bytes = 0;
  for (const value of values) bytes += value.bytes.length;
  return bytes;
}

/** A session caches the result, so it has `added` only once every node would store that. */
function toResult(queues: QueueStore, { first, count }: IdRange, added: boolean): Published {
  const ids: number[] = [];
  for (let i = 0; i < count; i += 1) ids.push(first + i);
  return queues.hasJobControl ? { ids, added } : { ids };
}
