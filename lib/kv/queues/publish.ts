import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { NEW_QUEUE, QUEUES_MAX } from './catalog.ts';
import { queueFull, tooManyQueues } from './errors.ts';
import { type IdRange, ONCE_WINDOW_MS } from './once-keys.ts';
import { isEnabled, type QueueDatabase } from './store.ts';

type Publish = ParsedOperation<'queue.publish'>;

/** Adds all the jobs or none. */
export function publish(
  database: QueueDatabase,
  command: Publish,
): { readonly ids: readonly number[] } | ErrorReply {
  const { queues, now } = database;
  const { queue: name, values, delay, once } = command;
  const { catalog, onceKeys, lists } = queues;
  const existing = catalog.find(name);
  const earlier = existing && once && onceKeys.find(existing.id, once.bytes);
  if (earlier) return { ids: listIds(earlier) };
  if (existing === null && catalog.count >= QUEUES_MAX) return tooManyQueues(name, QUEUES_MAX);
  const { bytes, maxBytes } = existing ?? NEW_QUEUE;
  const added = countBytes(command);
  if (bytes + added > maxBytes) return queueFull(name, bytes, added, maxBytes);

  const queue = existing ?? catalog.create(name);
  const ids = { first: catalog.counters.lastJob + 1, count: values.length };
  catalog.counters.lastJob += ids.count;
  for (const run of queues.values.add(ids.first, values, timeAfter(now, delay ?? 0))) {
    lists.add(queue, delay ? 'delayed' : 'ready', run);
  }
  if (once) {
    const isRemovable = isEnabled(database, 'onceKeyRemoval');
    onceKeys.add(queue.id, once.bytes, ids, timeAfter(now, ONCE_WINDOW_MS), isRemovable);
  }
  queue.bytes += added;
  queue.published += ids.count;
  queues.touch(queue);
  return { ids: listIds(ids) };
}

/** Returns the size of the values of a publish, as it counts against `maxBytes`. */
export function countBytes({ values }: Publish): number {
  let bytes = 0;
  for (const value of values) bytes += value.bytes.length;
  return bytes;
}

/** Returns the log time at which a delay has certainly passed, given that log time can lag. */
export function timeAfter(now: number, delayMs: number): number {
  return delayMs === 0 ? now : now + delayMs + CLOCK_STEP_MS;
}

function listIds({ first, count }: IdRange): readonly number[] {
  const ids: number[] = [];
  for (let i = 0; i < count; i += 1) ids.push(first + i);
  return ids;
}
