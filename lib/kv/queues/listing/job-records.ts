/** The reads that show single jobs. */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { JobState } from '../../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../../protocol/client/request.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import { countState } from '../cleanup/removal.ts';
import { findUpgradeError } from '../compat/location-upgrade.ts';
import { findUnlistedError } from '../compat/repeating-upgrade.ts';
import type { FoundCompleted } from '../completed/completed-jobs.ts';
import { findMaxAttempts, NEW_QUEUE, type Queue } from '../queue.ts';
import { countDeliveries } from '../settle/current-run.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { type FoundJob, findJob, findKeyHolder } from '../tables/lookup.ts';
import { CLAIM_BYTES_MAX } from '../take/take.ts';
import { describeJob, type JobDetails, omitUnset } from './job-details.ts';
import { findRepeating, parseCursor } from './job-positions.ts';
import { type ListedJob, readJobs, skipJobs } from './listing.ts';

type JobRecord = JobDetails & {
  readonly id: number;
  readonly state: JobState;
  readonly value: Raw;
  readonly attempts: number;
  readonly priority: number;
  readonly reason?: string;
  readonly progress?: Raw;
  readonly result?: Raw;
  readonly resultError?: string;
  readonly completedAt?: number;
};

export function getJob(
  database: QueueDatabase,
  { op, queue: name, job: id, key }: ParsedOperation<'queue.get'>,
): { readonly job: JobRecord | null } | ErrorReply {
  const { queues } = database;
  const error = findUpgradeError(queues, op);
  if (error) return error;
  const queue = queues.catalog.find(name);
  if (queue === null) return { job: null };
  const found = key
    ? findKeyHolder(queues, queue, key.text)
    : (findJob(queues, queue, Number(id)) ?? queues.completed.find(queue, Number(id)));
  return { job: found && toRecord(database, queue, found) };
}

type Listing = ParsedOperation<'queue.jobs'>;
type JobPage = { readonly jobs: readonly JobRecord[]; readonly next: string | null };

const EMPTY_PAGE: JobPage = { jobs: [], next: null };

/** Returns one page of jobs. `next` is the `after` of the next page, or null. */
export function listJobs(database: QueueDatabase, command: Listing): JobPage | ErrorReply {
  const steps = listJobsInSteps(() => database, command);
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/**
 * Like `listJobs`, but yields while it skips to a deep offset.
 *
 * @param getDatabase Returns the current database, which a snapshot may replace between steps.
 */
export function* listJobsInSteps(
  getDatabase: () => QueueDatabase,
  command: Listing,
): Generator<undefined, JobPage | ErrorReply> {
  const { queue: name, state, offset, reverse } = command;
  let cursor = parseCursor(command.after);
  if (state === null || offset === 0) return readPage(getDatabase(), command, cursor);
  const total = countState(getDatabase().queues.catalog.find(name) ?? NEW_QUEUE, state);
  if (offset >= total) return EMPTY_PAGE;
  // The job before the page is found from the nearer end, so the last page costs as little as the first.
  const isFromEnd = cursor === null && offset > total / 2;
  const isReverse = isFromEnd !== (reverse === true);
  for (let remaining = isFromEnd ? total - offset + 1 : offset; ; yield) {
    const { queues } = getDatabase();
    const queue = queues.catalog.find(name);
    const step = queue && skipJobs(queues, queue, { state, isReverse, cursor }, remaining);
    if (step === null) return isFromEnd ? readPage(getDatabase(), command, null) : EMPTY_PAGE;
    cursor = step.cursor;
    remaining -= step.skipped;
    if (remaining === 0) return readPage(getDatabase(), command, cursor);
  }
}

function readPage(
  database: QueueDatabase,
  command: Listing,
  cursor: Buffer | null,
): JobPage | ErrorReply {
  const { queues } = database;
  const error = findUnlistedError(queues, command);
  if (error) return error;
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return EMPTY_PAGE;
  const { found, next } = findPage(queues, queue, command, cursor);
  const jobs: JobRecord[] = [];
  let bytes = 0;
  for (const listed of found) {
    const record = toRecord(database, queue, listed);
    bytes += measureRecord(record);
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push(record);
  }
  const last = jobs.length < found.length ? found[jobs.length - 1]?.position : next;
  return { jobs, next: last?.toString('hex') ?? null };
}

function findPage(
  queues: QueueStore,
  queue: Queue,
  { state, limit, reverse }: Listing,
  cursor: Buffer | null,
): { readonly found: readonly ListedJob[]; readonly next: Buffer | null } {
  if (state === null) return findRepeating(queues, queue, cursor, limit);
  const { found, hasMore } = readJobs(
    queues,
    queue,
    { state, isReverse: reverse === true, cursor },
    limit,
  );
  return { found, next: hasMore ? (found.at(-1) as ListedJob).position : null };
}

function measureRecord(record: JobRecord): number {
  const { value, replacement, result, progress, reason = '', resultError = '', key = '' } = record;
  let bytes = reason.length + resultError.length + key.length;
  for (const raw of [value, replacement?.value, result, progress]) bytes += raw?.bytes.length ?? 0;
  return bytes;
}

function toRecord(
  database: QueueDatabase,
  queue: Queue,
  found: FoundJob | FoundCompleted,
): JobRecord {
  if ('completed' in found) return toCompletedRecord(database.queues, queue, found);
  const [{ values, reasons }, { job, row }] = [database.queues, found];
  const { id, attempts, priority } = job;
  const list = row?.list ?? 'running';
  const state = list === 'isolated' ? 'ready' : list;
  const record = { id, state, value: values.read([job])[0] as Raw, attempts, priority } as const;
  const reason = row?.details.reason?.toString() ?? reasons.find(job);
  const progress = database.queues.progress.find(job);
  return {
    ...record,
    ...(reason !== null && { reason }),
    ...(progress && { progress: new Raw(progress) }),
    ...describeJob(database, queue, found),
  };
}

function toCompletedRecord(
  { values }: QueueStore,
  queue: Queue,
  { completed, row: { startedAt, completedAt } }: FoundCompleted,
): JobRecord {
  const { job, result, resultError, progress, key } = completed;
  const { id, attempts, priority, publishedAt, extras } = job;
  return {
    id,
    state: 'completed',
    value: values.read([job])[0] as Raw,
    attempts,
    priority,
    maxAttempts: findMaxAttempts(queue, job),
    deliveries: countDeliveries(job),
    ...omitUnset({
      key: key && Buffer.from(key).toString(),
      publishedAt,
      startedAt,
      completedAt,
      tickAt: extras.tickAt,
      result: result && new Raw(result),
      resultError: resultError && Buffer.from(resultError).toString(),
      progress: progress && new Raw(progress),
    }),
  };
}
