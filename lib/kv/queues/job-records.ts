/** The reads that show single jobs. */
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { JobState } from '../../protocol/client/queue-operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import { findUpgradeError } from './compat/location-upgrade.ts';
import { findUnlistedError } from './compat/repeating-upgrade.ts';
import { describeJob, type JobDetails } from './job-details.ts';
import {
  findLastDead,
  findRepeating,
  findRunning,
  findWaiting,
  type Listed,
  type Page,
  parseCursor,
} from './job-positions.ts';
import { LANES } from './list-rows.ts';
import { type FoundJob, findJob, findKeyHolder } from './lookup.ts';
import type { Queue } from './queue.ts';
import type { QueueDatabase, QueueStore } from './store.ts';
import { CLAIM_BYTES_MAX } from './take.ts';

type JobRecord = JobDetails & {
  readonly id: number;
  readonly state: JobState;
  readonly value: Raw;
  readonly attempts: number;
  readonly priority: number;
  readonly reason?: string;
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
  const found = key ? findKeyHolder(queues, queue, key.text) : findJob(queues, queue, Number(id));
  return { job: found && toRecord(database, queue, found) };
}

/** Returns one page of jobs. `next` is the `after` of the next page, or null. */
export function listJobs(
  database: QueueDatabase,
  command: ParsedOperation<'queue.jobs'>,
): { readonly jobs: readonly JobRecord[]; readonly next: string | null } | ErrorReply {
  const { queues } = database;
  const error = findUnlistedError(queues, command);
  if (error) return error;
  const queue = queues.catalog.find(command.queue);
  if (queue === null) return { jobs: [], next: null };
  const { found, next } = findPage(queues, queue, command);
  const jobs: JobRecord[] = [];
  let bytes = 0;
  for (const listed of found) {
    const record = toRecord(database, queue, listed);
    const { value, replacement, reason = '', key = '' } = record;
    bytes +=
      value.bytes.length + (replacement?.value.bytes.length ?? 0) + reason.length + key.length;
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push(record);
  }
  const last = jobs.length < found.length ? found[jobs.length - 1]?.position : next;
  return { jobs, next: last?.toString('hex') ?? null };
}

function findPage(
  queues: QueueStore,
  queue: Queue,
  { state, after, limit, reverse }: ParsedOperation<'queue.jobs'>,
): Page {
  const cursor = parseCursor(after);
  const toPage = (found: readonly Listed[]): Page => ({
    found: found.slice(0, limit),
    next: found.length > limit ? (found[limit - 1] as Listed).position : null,
  });
  if (state === null) return findRepeating(queues, queue, cursor, limit);
  if (state === 'running') return toPage(findRunning(queues, queue, cursor, limit + 1));
  if (reverse) return toPage(findLastDead(queues, queue, cursor, limit + 1));
  return toPage(findWaiting(queues, queue, LANES[state], cursor, limit + 1));
}

function toRecord(database: QueueDatabase, queue: Queue, found: FoundJob): JobRecord {
  const [{ values, reasons }, { job, row }] = [database.queues, found];
  const { id, attempts, priority } = job;
  const list = row?.list ?? 'running';
  const state = list === 'isolated' ? 'ready' : list;
  const record = { id, state, value: values.read([job])[0] as Raw, attempts, priority } as const;
  const reason = row?.details.reason?.toString() ?? reasons.find(job);
  return { ...record, ...(reason !== null && { reason }), ...describeJob(database, queue, found) };
}
