/** Adds jobs to a queue. scheduling.ts decides when they are ready, and replacement.ts updates one with a key. */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import { queueFull, wallClockUnknown } from '../../stored-errors.ts';
import { trimCompleted } from '../completed/completed-retention.ts';
import { jobRepeats } from '../completed/result-replies.ts';
import { TRIM_SLACK } from '../dead-letters/retention.ts';
import { type Job, NO_EXTRAS } from '../job.ts';
import { NEW_QUEUE, type Queue } from '../queue.ts';
import { scheduleTick } from '../repeat/repetition.ts';
import {
  allocateJobIds,
  type FoundJob,
  type QueueDatabase,
  type QueueStore,
  readWallTime,
} from '../store.ts';
import { findCreationError } from '../tables/catalog.ts';
import type { JobOptions } from '../tables/job-keys.ts';
import { type IdRange, ONCE_WINDOW_MS } from '../tables/once-keys.ts';
import { replaceWaiting, setSuccessor } from './replacement.ts';
import { dueAfter, schedule, timeAfter } from './scheduling.ts';

type Publish = ParsedOperation<'queue.publish'>;
type Published = { readonly ids: readonly number[]; readonly added?: boolean };

/** Adds all the jobs or none. */
export function publish(database: QueueDatabase, command: Publish): Published | ErrorReply {
  const { queues, now } = database;
  const { queue: name, once, values } = command;
  const { catalog, onceKeys } = queues;
  const existing = catalog.find(name);
  const earlier = existing && once && onceKeys.find(existing.id, once.bytes);
  if (earlier) return toResult(queues, earlier, false);
  const creationError = existing === null && findCreationError(catalog, command);
  if (creationError) return creationError;
  if (lacksWallClock(queues, command)) return wallClockUnknown();
  const holder = existing && findHolder(queues, existing, command);
  const { bytes, maxBytes } = existing ?? NEW_QUEUE;
  const [value, options] = [values[0] as Raw, resolveOptions(database, command)];
  // An application declares its schedules at every start, which must also work in a full queue.
  const isUnchanged =
    holder !== null && queues.rules.isDeclaredAs(database, holder.job, value, options);
  const growth = isUnchanged ? 0 : findGrowth(command, holder && measureReplaced(queues, holder));
  if (growth > 0 && bytes + growth > maxBytes) return queueFull(name, bytes, growth, maxBytes);

  const queue = existing ?? catalog.create(name, command.owner ?? 0);
  const count = values.length;
  const ids = { first: holder?.job.id ?? allocateJobIds(database, count), count };
  if (holder === null) addJobs(database, queue, command, options, ids.first);
  else if (command.replace && !isUnchanged) {
    if (holder.row) replaceWaiting(database, queue, holder.row, value, options);
    else setSuccessor(queues, queue, ids.first, value, options);
    if (command.repeat) queues.awaited.end(ids.first, jobRepeats);
  }
  trimCompleted(database, queue, count + TRIM_SLACK);
  if (once) {
    const expiresAt = timeAfter(now, command.window ?? ONCE_WINDOW_MS);
    onceKeys.add(queue.id, once.bytes, ids, expiresAt, queues.rules.removesOnceKeys);
  }
  queues.touch(queue);
  return toResult(queues, ids, holder === null);
}

/** Returns the job that has the `key` or the `unique` key of a publish, or null. */
function findHolder(queues: QueueStore, queue: Queue, { key, unique }: Publish): FoundJob | null {
  if (key) return queues.findKeyHolder(queue, key.text);
  return unique && queues.findUniqueJob(queue, unique.bytes);
}

function addJobs(
  database: QueueDatabase,
  queue: Queue,
  command: Publish,
  options: JobOptions,
  id: number,
): void {
  const [{ queues }, { values, unique, key }] = [database, command];
  const { repeat, publishedAt } = options;
  const entry = key && queues.keys.add(queue, id, key.text, true);
  for (const run of queues.values.add(createJob(id, options, key !== null), values)) {
    if (entry && repeat) {
      const changes = { repeat, tick: publishedAt, isListed: queues.rules.indexesRepeatingJobs };
      const repeating = queues.keys.update(queue, id, entry, changes);
      scheduleTick(database, queue, run, repeating, publishedAt);
    } else schedule(database, queue, run, options, true, unique?.bytes);
  }
  queue.bytes += countBytes(command);
  queue.published += values.length;
}

function createJob(id: number, options: JobOptions, hasKey: boolean): Job {
  const { priority, publishedAt, maxAttempts } = options;
  return {
    id,
    count: 1,
    readyAt: 0,
    bytes: 0,
    attempts: 0,
    slot: 0,
    rowJobs: 1,
    priority,
    isIsolated: false,
    hasReason: false,
    hasExpired: false,
    publishedAt,
    extras: hasKey || maxAttempts > 0 ? { ...NO_EXTRAS, maxAttempts, hasKey } : NO_EXTRAS,
  };
}

function resolveOptions(database: QueueDatabase, command: Publish): JobOptions {
  const [{ queues, now }, { delay, at, priority, maxAttempts, repeat }] = [database, command];
  const untilAt = at === null ? 0 : Math.max(0, at - Number(queues.wallClock.estimate(now)));
  const { readyAt, wallAt } = dueAfter(database, delay ?? untilAt);
  const publishedAt = readWallTime(database);
  return { priority, maxAttempts: maxAttempts ?? 0, repeat, publishedAt, readyAt, wallAt };
}

/** Returns whether a publish names a time, but no clock entry has recorded the wall clock yet. */
export function lacksWallClock({ catalog }: QueueStore, { at, repeat }: Publish): boolean {
  return (at !== null || repeat !== null) && catalog.counters.wallMs === 0;
}

/**
 * Returns the change in the size of the queue, as it counts against `maxBytes`.
 *
 * @param replacedBytes The result of `measureReplaced`, or null if no job has the key.
 */
export function findGrowth(command: Publish, replacedBytes: number | null): number {
  if (replacedBytes === null) return countBytes(command);
  return command.replace ? countBytes(command) - replacedBytes : 0;
}

/** Returns the size of the value that replacing a job frees. A running job keeps its own. */
export function measureReplaced({ values, keys }: QueueStore, { job, row }: FoundJob): number {
  return row ? (values.measure(job)[0] as number) : (keys.read(job.id).successor?.bytes ?? 0);
}

function countBytes({ values }: Publish): number {
  let bytes = 0;
  for (const value of values) bytes += value.bytes.length;
  return bytes;
}

function toResult(queues: QueueStore, { first, count }: IdRange, added: boolean): Published {
  const ids: number[] = [];
  for (let i = 0; i < count; i += 1) ids.push(first + i);
  return queues.rules.omitNewerFields({ ids, added });
}
