/** The reads that show single jobs. */
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { JobState } from '../../protocol/client/queue-operations.ts';
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import { quote } from '../../protocol/quote.ts';
import { readU48BE } from '../engine/u48.ts';
import { sliceRun } from './job.ts';
import { describeJob, type JobDetails } from './job-details.ts';
import { LANES, type Lane, laneRange } from './list-rows.ts';
import { findUpgradeError } from './location-upgrade.ts';
import { readOwner } from './locations.ts';
import { type FoundJob, findJob, findKeyHolder } from './lookup.ts';
import type { Queue } from './queue.ts';
import { fieldOffset, ROW_KINDS, rowKey, withLastField } from './rows.ts';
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

/**
 * A job in a listing. Its position is the key of its row, ending with its own ID. That orders the
 * jobs, and it stays valid as a cursor when the job is gone.
 */
type Listed = FoundJob & { readonly position: Buffer };

/** A kind, and at least two fields, in hexadecimal. */
const CURSOR = /^[0-9a-f]{2}(?:[0-9a-f]{12}){2,6}$/;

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

/** Returns one page of the jobs in a state. `next` is the `after` of the next page, or null. */
export function listJobs(
  database: QueueDatabase,
  { queue: name, state, after, limit }: ParsedOperation<'queue.jobs'>,
): { readonly jobs: readonly JobRecord[]; readonly next: string | null } | ErrorReply {
  const { queues } = database;
  if (after !== null && !CURSOR.test(after)) {
    const message = `queue.jobs: after must be the field next of the previous page, not ${quote(after)}`;
    return errorReply('BAD_REQUEST', message);
  }
  const queue = queues.catalog.find(name);
  if (queue === null) return { jobs: [], next: null };
  const cursor = after === null ? null : Buffer.from(after, 'hex');
  const found =
    state === 'running'
      ? findRunning(queues, queue, cursor, limit + 1)
      : findWaiting(queues, queue, LANES[state], cursor, limit + 1);
  const jobs: JobRecord[] = [];
  let bytes = 0;
  for (const listed of found.slice(0, limit)) {
    const record = toRecord(database, queue, listed);
    bytes += record.value.bytes.length + (record.reason?.length ?? 0) + (record.key?.length ?? 0);
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push(record);
  }
  const last = jobs.length < found.length ? found[jobs.length - 1] : undefined;
  return { jobs, next: last?.position.toString('hex') ?? null };
}

/** After a purge, the cursor is in none of the lanes, and all their jobs are new to the reader. */
function findWaiting(
  { lists }: QueueStore,
  queue: Queue,
  lanes: readonly Lane[],
  cursor: Buffer | null,
  limit: number,
): readonly Listed[] {
  const resumed = lanes.findIndex((lane) => cursor && isInRange(cursor, laneRange(queue, lane)));
  const found: Listed[] = [];
  for (const lane of lanes.slice(Math.max(0, resumed))) {
    const after = lane === lanes[resumed] ? cursor : null;
    // The first row may hold only jobs that were already listed.
    const [first] = after ? lists.first(queue, lane, 1, after) : [];
    const wanted = limit - found.length + (first?.run.count ?? 0);
    for (const row of lists.first(queue, lane, wanted, after ?? undefined)) {
      for (let i = 0; i < row.run.count; i += 1) {
        const job = sliceRun(row.run, i, 1);
        const position = withLastField(row.key, job.id);
        if (!after || position.compare(after) > 0) found.push({ job, row, claim: null, position });
      }
    }
  }
  return found;
}

/** Running jobs are listed by claim, and within a claim by ID. */
function findRunning(
  { claims }: QueueStore,
  queue: Queue,
  cursor: Buffer | null,
  limit: number,
): readonly Listed[] {
  const after = cursor?.[0] === ROW_KINDS.claim && readOwner(cursor) === queue.id ? cursor : null;
  const from = after ? readU48BE(after, fieldOffset(1)) : 0;
  const wanted = limit + (claims.find(queue.id, from)?.jobs.length ?? 0);
  return claims
    .firstOfQueue(queue.id, wanted, from)
    .flatMap((claim) =>
      claim.jobs
        .toSorted((a, b) => a.id - b.id)
        .map((job) => ({
          job,
          row: null,
          claim,
          position: rowKey('claim', [queue.id, claim.id, job.id]),
        })),
    )
    .filter(({ position }) => !after || position.compare(after) > 0);
}

function isInRange(key: Buffer, [from, to]: readonly [Buffer, Buffer]): boolean {
  return key.compare(from) >= 0 && key.compare(to) < 0;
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
