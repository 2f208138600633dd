/** Decides which jobs a publish adds. new-jobs.ts stores them, and replacement.ts updates one with a key. */

import type { Key, ParsedOperation } from '../../../protocol/client/operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import { fingerprint } from '../../../protocol/msgpack/fingerprint.ts';
import type { Raw } from '../../../protocol/msgpack/raw.ts';
import {
  groupedJobReplaced,
  queueFull,
  scheduleRegrouped,
  wallClockUnknown,
} from '../../stored-errors.ts';
import { groupOf, type Job } from '../job.ts';
import type { Label } from '../labels.ts';
import { NEW_QUEUE, type Queue } from '../queue.ts';
import { moveSchedules } from '../repeat/kept-schedules.ts';
import { jobRepeats } from '../result-replies.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { TRIM_SLACK } from '../retention/dead-retention.ts';
import { dueAfter, timeAfter } from '../runs/scheduling.ts';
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
import { addJobs, createJob, createLabel, findGroup, storeJobs } from './new-jobs.ts';
import { moveKeyToEntry, replaceWaiting, setSuccessor } from './replacement.ts';

type Publish = ParsedOperation<'queue.publish'>;
type Published = {
  readonly ids: readonly number[];
  readonly added?: boolean;
  /** The positions in `keys` that have found an earlier job, if any have. */
  readonly existing?: readonly number[];
  /** Set if the `once` key was used for other values. */
  readonly differs?: true;
};

/** Adds all the jobs or none. */
export function publish(database: QueueDatabase, command: Publish): Published | ErrorReply {
  const { queues, now } = database;
  const { queue: name, once, values } = command;
  const { catalog, onceKeys } = queues;
  const existing = catalog.find(name);
  const earlier = existing && once && onceKeys.find(existing.id, once.bytes);
  const sum = once && queues.rules.comparesOnceValues ? sumValues(values) : null;
  if (earlier) {
    const result = toResult(queues, earlier, false);
    return (earlier.checksum ?? sum) === sum ? result : { ...result, differs: true };
  }
  const creationError = existing === null && findCreationError(catalog, command);
  if (creationError) return creationError;
  if (lacksWallClock(queues, command)) return wallClockUnknown();
  if (existing?.formerLists) moveSchedules(database, existing, command.keys ?? [command.key]);
  if (command.keys) return publishWithKeys(database, existing, command, command.keys);
  const holder = existing && findHolder(queues, existing, command);
  const replace = command.replace ?? (command.repeat !== null && queues.rules.updatesSchedules);
  const groupError = holder && replace && findGroupError(queues, holder.job, command);
  if (groupError) return groupError;
  const { bytes, maxBytes } = existing ?? NEW_QUEUE;
  const [value, options] = [values[0] as Raw, resolveOptions(database, command)];
  // An application declares its schedules at every start, which must also work in a full queue.
  const isUnchanged =
    holder !== null && queues.rules.isDeclaredAs(database, holder.job, value, options);
  const isReplaced = holder !== null && replace && !isUnchanged;
  let growth = holder === null ? countBytes(command) : 0;
  if (isReplaced) growth = countBytes(command) - measureReplaced(queues, holder);
  if (growth > 0 && bytes + growth > maxBytes) return queueFull(name, bytes, growth, maxBytes);

  const queue = existing ?? catalog.create(name, command.owner ?? 0);
  const count = values.length;
  const ids = { first: holder?.job.id ?? allocateJobIds(database, count), count };
  if (holder === null) addJobs(database, queue, command, options, ids.first);
  else if (isReplaced) {
    const hasLabel = holder.job.labels !== null && !holder.job.extras.hasKey;
    const row = hasLabel ? moveKeyToEntry(queues, queue, holder) : holder.row;
    if (row) replaceWaiting(database, queue, row, value, options);
    else setSuccessor(queues, queue, ids.first, value, options);
    if (command.repeat) queues.awaited.end(ids.first, jobRepeats);
  }
  trimCompleted(database, queue, count + TRIM_SLACK);
  if (once) {
    const expiresAt = timeAfter(now, command.window ?? ONCE_WINDOW_MS);
    const record = { ...ids, checksum: sum };
    onceKeys.add(queue.id, once.bytes, record, expiresAt, queues.rules.removesOnceKeys);
  }
  queues.touch(queue);
  return toResult(queues, ids, holder === null);
}

/** A replacement cannot move a job between groups, and only a repeating one has no place in its group to lose. */
function findGroupError(queues: QueueStore, job: Job, command: Publish): ErrorReply | null {
  const [before, after] = [groupOf(job), findGroup(command, 0)?.text ?? null];
  if (before === null && after === null) return null;
  if (!command.repeat || !queues.rules.updatesSchedules)
    return groupedJobReplaced(command.queue, job.id);
  const repeats = job.extras.hasKey && queues.keys.read(job.id).repeat !== null;
  return repeats && before === after ? null : scheduleRegrouped(command.queue, job.id);
}

function sumValues(values: readonly Raw[]): number {
  return values.reduce((sum, { bytes }) => fingerprint(bytes, sum), 1);
}

/** Adds the jobs whose keys are free. Of several with the same key, it adds the first. */
function publishWithKeys(
  database: QueueDatabase,
  found: Queue | null,
  command: Publish,
  keys: readonly (Key | null)[],
): Published | ErrorReply {
  const [{ queues }, { queue: name, values }] = [database, command];
  const { bytes, maxBytes } = found ?? NEW_QUEUE;
  const growth = bytes + countBytes(command) > maxBytes ? measureNew(queues, found, command) : 0;
  if (growth > 0 && bytes + growth > maxBytes) return queueFull(name, bytes, growth, maxBytes);

  const queue = found ?? queues.catalog.create(name, command.owner ?? 0);
  const [ids, existing, added, labels]: [number[], number[], Raw[], Label[]] = [[], [], [], []];
  let firstId = Number.POSITIVE_INFINITY;
  for (let i = 0; i < values.length; i += 1) {
    const key = keys[i] ?? null;
    const lastId = key && queues.keys.findId(queue.id, key.text);
    // The jobs of this publish have their keys already, but are in no list yet.
    if (key && lastId !== null && (lastId >= firstId || queues.findKeyHolder(queue, key.text))) {
      existing.push(i);
      ids.push(lastId);
      continue;
    }
    const [id, label] = [
      allocateJobIds(database, 1),
      createLabel(queue, key, findGroup(command, i)),
    ];
    firstId = Math.min(firstId, id);
    queues.keys.addLabelled(label, id);
    ids.push(id);
    added.push(values[i] as Raw);
    labels.push(label);
  }
  const options = resolveOptions(database, command);
  if (added.length > 0)
    storeJobs(database, queue, createJob(firstId, options, labels), added, options);
  trimCompleted(database, queue, added.length + TRIM_SLACK);
  queues.touch(queue);
  return existing.length === 0 ? { ids, added: true } : { ids, added: added.length > 0, existing };
}

/** Returns the size of the values that `publishWithKeys` would add. */
function measureNew(queues: QueueStore, queue: Queue | null, { keys, values }: Publish): number {
  const seen = new Set<string>();
  return values.reduce((sum, { bytes }, i) => {
    const key = keys?.[i]?.text;
    if (key === undefined) return sum + bytes.length;
    const isTaken = seen.has(key) || (queue !== null && queues.findKeyHolder(queue, key) !== null);
    seen.add(key);
    return isTaken ? sum : sum + bytes.length;
  }, 0);
}

/** Returns the job that has the `key` or the `unique` key of a publish, or null. */
function findHolder(queues: QueueStore, queue: Queue, { key, unique }: Publish): FoundJob | null {
  if (key) return queues.findKeyHolder(queue, key.text);
  return unique && queues.findUniqueJob(queue, unique.bytes);
}

function resolveOptions(database: QueueDatabase, command: Publish): JobOptions {
  const { delay, at, priority, maxAttempts, repeat, group, groups } = command;
  const { readyAt, wallAt } =
    at === null
      ? dueAfter(database, delay ?? 0)
      : database.queues.rules.findPublishTime(database, at, (group ?? groups) !== null);
  const publishedAt = readWallTime(database);
  return { priority, maxAttempts: maxAttempts ?? 0, repeat, publishedAt, readyAt, wallAt };
}

/** Returns whether a publish names a time, but no clock entry has recorded the wall clock yet. */
export function lacksWallClock({ catalog }: QueueStore, { at, repeat }: Publish): boolean {
  return (at !== null || repeat !== null) && catalog.counters.wallMs === 0;
}

/** Returns the size of the value that replacing a job frees. A running job keeps its own. */
function measureReplaced({ values, keys }: QueueStore, { job, row }: FoundJob): number {
  if (row) return values.measure(job)[0] as number;
  return job.extras.hasKey ? (keys.read(job.id).successor?.bytes ?? 0) : 0;
}

/** Returns the size of the values, as it counts against `maxBytes`. */
export function countBytes({ values }: Publish): number {
  let bytes = 0;
  for (const value of values) bytes += value.bytes.length;
  return bytes;
}

function toResult(queues: QueueStore, { first, count }: IdRange, added: boolean): Published {
  const ids: number[] = [];
  for (let i = 0; i < count; i += 1) ids.push(first + i);
  return queues.rules.omitNewerFields({ ids, added });
}
