/** The reads that show jobs and their results. listing.ts finds the jobs of each page. */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { WireRecord } from '../../../protocol/client/queue-fields.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import type { ResultReply } from '../../../storage/queue-hooks.ts';
import { findNextTick } from '../../../util/cron.ts';
import { finishSteps } from '../../engine/store.ts';
import { listDead } from '../dead-letters/retry-dead.ts';
import { groupOf, type Job, lastIdOf } from '../job.ts';
import { countState, findMaxAttempts, NEW_QUEUE, type Queue } from '../queue.ts';
import { findEvenIfUnmoved } from '../repeat/kept-schedules.ts';
import { isUnplanned } from '../repeat/repetition.ts';
import { jobCompleted, jobFailed, jobGone, jobRepeats, keepsNoResults } from '../result-replies.ts';
import { countDeliveries, findRunTick } from '../runs/current-run.ts';
import { findContinuation } from '../settle/run-end.ts';
import type { FoundJob, QueueDatabase, QueueStore } from '../store.ts';
import type { FoundCompleted } from '../tables/completed-jobs.ts';
import type { KeyEntry } from '../tables/job-keys.ts';
import { findState, type ListRow } from '../tables/list-rows.ts';
import { WALL_MARGIN_MS } from '../tables/wall-clock.ts';
import { CLAIM_BYTES_MAX } from '../take/take.ts';
import { findMembers } from './group-members.ts';
import {
  findRepeating,
  type ListedJob,
  type Page,
  parseCursor,
  readJobs,
  skipJobs,
} from './listing.ts';
import { findNewestDead, skipNewestDead } from './newest-dead.ts';

type JobRecord = WireRecord<Raw>;
/** The fields that replies add to a job from cluster version 7. Each is omitted unless it applies. */
type JobDetails = Omit<JobRecord, 'id' | 'state' | 'value' | 'attempts' | 'priority'>;

export function getJob(
  database: QueueDatabase,
  { queue: name, job: id, key }: ParsedOperation<'queue.get'>,
): { readonly job: JobRecord | null } {
  const { queues } = database;
  const queue = queues.catalog.find(name);
  if (queue === null) return { job: null };
  const found = key
    ? findEvenIfUnmoved(queues, queue, (it) => queues.findKeyHolder(it, key.text))
    : (findEvenIfUnmoved(queues, queue, (it) => queues.findJob(it, Number(id))) ??
      queues.completed.find(queue, Number(id)));
  return { job: found && toRecord(database, queue, found) };
}

type Listing = ParsedOperation<'queue.jobs'>;
type JobPage = { readonly jobs: readonly JobRecord[]; readonly next: string | null };

const EMPTY_PAGE: JobPage = { jobs: [], next: null };

/** Returns one page of jobs. `next` is the `after` of the next page, or null. */
export function listJobs(database: QueueDatabase, command: Listing): JobPage {
  return finishSteps(listJobsInSteps(() => database, command));
}

/**
 * Like `listJobs`, but yields while it skips to a deep offset.
 *
 * @param getDatabase Returns the current database, which a snapshot may replace between steps.
 */
export function* listJobsInSteps(
  getDatabase: () => QueueDatabase,
  command: Listing,
): Generator<undefined, JobPage> {
  const { queue: name, state, offset, reverse, newestFirst } = command;
  let cursor = parseCursor(command.after);
  if (state === null || offset === 0) return readPage(getDatabase(), command, cursor);
  const total = countState(getDatabase().queues.catalog.find(name) ?? NEW_QUEUE, state);
  if (offset >= total) return EMPTY_PAGE;
  // The job before the page is found from the nearer end, so the last page costs as little as the first.
  const isFromEnd = cursor === null && !newestFirst && offset > total / 2;
  const isReverse = isFromEnd !== (reverse === true);
  for (let remaining = isFromEnd ? total - offset + 1 : offset; ; yield) {
    const { queues } = getDatabase();
    const queue = queues.catalog.find(name);
    const skip = newestFirst ? skipNewestDead : skipJobs;
    const step = queue && skip(queues, queue, { state, isReverse, cursor }, remaining);
    if (step === null) return isFromEnd ? readPage(getDatabase(), command, null) : EMPTY_PAGE;
    cursor = step.cursor;
    remaining -= step.skipped;
    if (remaining === 0) return readPage(getDatabase(), command, cursor);
  }
}

/** Returns one page of dead letters, in the order of their IDs. */
export function listDeadLetters(
  database: QueueDatabase,
  command: ParsedOperation<'queue.dead'>,
): { readonly jobs: readonly object[]; readonly more: boolean } {
  const [{ queues }, { queue: name, limit }] = [database, command];
  const queue = queues.catalog.find(name);
  if (queue === null) return { jobs: [], more: false };
  const found = listDead(queues, queue, command, limit + 1);
  const jobs: object[] = [];
  let bytes = 0;
  for (const row of found.slice(0, limit)) {
    const [job, reason] = [row.run, String(row.details.reason)];
    const details = describeJob(database, queue, { job, row, claim: null });
    bytes += job.bytes + reason.length + (details.key?.length ?? 0) + (details.group?.length ?? 0);
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    const [value] = queues.values.read([job]);
    jobs.push({ id: job.id, value, attempts: job.attempts, reason, ...details });
  }
  return { jobs, more: jobs.length < found.length };
}

function readPage(database: QueueDatabase, command: Listing, cursor: Buffer | null): JobPage {
  const { queues } = database;
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return EMPTY_PAGE;
  const { found, next } = findPage(queues, queue, command, cursor);
  const jobs: JobRecord[] = [];
  let bytes = 0;
  for (const listed of found) {
    const record = toRecord(database, queue, listed);
    bytes += countRecordBytes(record);
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push(record);
  }
  const last = jobs.length < found.length ? found[jobs.length - 1]?.position : next;
  return { jobs, next: last?.toString('hex') ?? null };
}

function findPage(
  queues: QueueStore,
  queue: Queue,
  { state, limit, reverse, group, newestFirst }: Listing,
  cursor: Buffer | null,
): Page<ListedJob> {
  const opened = group && queues.groups.open({ queueId: queue.id, group: group.text });
  const states = state ? [state] : (['running', 'ready', 'delayed'] as const);
  if (opened) return findMembers({ queues, queue, group: opened }, states, cursor, limit);
  if (newestFirst) return findNewestDead(queues, queue, cursor, limit);
  if (state === null) return findRepeating(queues, queue, cursor, limit);
  return readJobs(queues, queue, { state, isReverse: reverse === true, cursor }, limit);
}

function countRecordBytes(record: JobRecord): number {
  const { value, replacement, result, progress, reason = '', resultError = '', key = '' } = record;
  let bytes = reason.length + resultError.length + key.length + (record.group?.length ?? 0);
  for (const raw of [value, replacement?.value, result, progress]) bytes += raw?.bytes.length ?? 0;
  return bytes;
}

function toRecord(
  database: QueueDatabase,
  queue: Queue,
  found: FoundJob | FoundCompleted,
): JobRecord {
  const { values, reasons } = database.queues;
  const { job } = 'completed' in found ? found.completed : found;
  const { id, attempts, priority } = job;
  const state = 'completed' in found ? 'completed' : findState(found.row);
  const record = { id, state, value: values.read([job])[0] as Raw, attempts, priority } as const;
  if ('completed' in found) return { ...record, ...describeCompleted(queue, found) };
  const reason = found.row?.details.reason?.toString() ?? reasons.find(job);
  const progress = database.queues.progress.find(job);
  return {
    ...record,
    ...(reason !== null && { reason }),
    ...(progress && { progress: new Raw(progress) }),
    ...describeJob(database, queue, found),
  };
}

function describeCompleted(queue: Queue, { completed, row }: FoundCompleted): JobDetails {
  const { job, result, resultError, progress, key } = completed;
  return {
    maxAttempts: findMaxAttempts(queue, job),
    deliveries: countDeliveries(job),
    ...omitUnset({
      key: key ? Buffer.from(key).toString() : job.labels?.[0]?.key,
      group: groupOf(job),
      publishedAt: job.publishedAt,
      startedAt: row.startedAt,
      completedAt: row.completedAt,
      tickAt: job.extras.tickAt,
      result: result && new Raw(result),
      resultError: resultError && Buffer.from(resultError).toString(),
      progress: progress && new Raw(progress),
    }),
  };
}

function describeJob(database: QueueDatabase, queue: Queue, found: FoundJob): JobDetails {
  const [{ keys, claims }, { job, row, claim }] = [database.queues, found];
  const entry = job.extras.hasKey ? keys.read(job.id) : null;
  const nextTick = entry && isUnplanned(job) ? predictTick(entry) : null;
  const fields = {
    maxAttempts: findMaxAttempts(queue, job),
    key: entry?.key ?? job.labels?.[0]?.key,
    group: groupOf(job),
    held: row?.list === 'held',
    removed: job.extras.isRemoved,
    repeat: entry?.repeat,
    crashes: job.extras.crashes,
    publishedAt: job.publishedAt,
    readyAt: row?.list === 'delayed' && (nextTick ?? findWallTime(database, row)),
    startedAt: claim && claims.findStart(claim),
    worker: claim && claims.findWorker(claim.lease)?.name,
    failedAt: job.extras.failedAt,
  };
  const ofRun = {
    shutdowns: job.extras.shutdowns,
    tickAt: nextTick ?? findRunTick(job, entry),
    replacement: entry?.successor && {
      value: database.queues.values.readSuccessor(job.id),
      ...(entry.successor.repeat && { repeat: entry.successor.repeat }),
    },
  };
  const details = { ...omitUnset(fields), deliveries: countDeliveries(job), ...omitUnset(ofRun) };
  return database.queues.rules.omitNewerDetails(details);
}

/** Returns when a delayed job is due on the wall clock, or 0 if that is unknown. */
function findWallTime({ queues }: QueueDatabase, { run, details: { wallAt } }: ListRow): number {
  if (wallAt > 0) return Math.max(0, wallAt - WALL_MARGIN_MS);
  const isKnown = queues.rules.hasClusterTime && !isUnplanned(run);
  return isKnown ? (queues.wallClock.estimate(run.readyAt) ?? 0) : 0;
}

function omitUnset(fields: object): JobDetails {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

/** Returns the tick that the leader has yet to log. A read may compute it, since it need not be deterministic. */
function predictTick({ repeat, tick: afterMs }: KeyEntry): number {
  if (repeat === null || 'every' in repeat) return afterMs + (repeat?.every ?? 0);
  const tick = findNextTick(repeat.cron, repeat.timeZone, afterMs);
  return Number.isFinite(tick) ? tick : 0;
}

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
  const found = queue && findEvenIfUnmoved(queues, queue, (it) => queues.findJob(it, id));
  if (found?.row?.list === 'dead') return jobFailed(name, id, String(found.row.details.reason));
  if (!queue?.completedList) return keepsNoResults(name);
  if (found === null) {
    const record = queues.completed.find(queue, id);
    return record ? jobCompleted(name, record.completed) : jobGone(name, id);
  }
  if (found.job.extras.isRemoved) return jobGone(name, id);
  const runs = found.claim ? found.claim.jobs : [found.row.run];
  LAST_NEIGHBORS.set(queues, { queue, writes: queues.index.writes, runs });
  const entry = findContinuation(queues, found.job);
  return (entry?.successor ?? entry)?.repeat ? jobRepeats(name, id) : NOT_COMPLETED;
}

/** Returns whether the last read saw this job unfinished. A job with a key may repeat, so it is always looked up. */
function isKnownUnfinished(queues: QueueStore, queue: Queue, id: number): boolean {
  const last = LAST_NEIGHBORS.get(queues);
  if (last?.queue !== queue || last.writes !== queues.index.writes) return false;
  const run = last.runs.find((it) => it.id <= id && id <= lastIdOf(it));
  return run !== undefined && !run.extras.hasKey && !run.extras.isRemoved;
}
