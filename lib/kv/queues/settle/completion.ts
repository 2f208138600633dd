/**
 * Completed jobs and their results (docs/queues.md#results-and-progress). This file ends the runs of
 * acknowledged jobs in a queue that keeps them, and completed-jobs.ts stores them. Nothing here can fail
 * an acknowledgement: a result that does not fit is dropped, and then a record that does not fit.
 */

import type { Step } from '../../../protocol/client/operations.ts';
import type { JobResult } from '../../../protocol/client/queue-operations.ts';
import { RESULT_NOT_REQUESTED, resultExceedsQueue } from '../../stored-errors.ts';
import { JOB_BYTES, type Job, NO_EXTRAS, setExtras, sliceRun } from '../job.ts';
import { countLabelBytes } from '../labels.ts';
import { countStoredBytes, type Queue } from '../queue.ts';
import { jobCompleted, resultNotStored } from '../result-replies.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { TRIM_SLACK } from '../retention/dead-retention.ts';
import { discardDetails } from '../retention/discard.ts';
import { findRunTick } from '../runs/current-run.ts';
import { allocateJobIds, type QueueStore, readWallTime } from '../store.ts';
import { type CompletedJob, measureCompleted } from '../tables/completed-jobs.ts';
import { continueAfterSuccess, findContinuation, type Run, succeed } from './run-end.ts';

type Ack = Step<'queue.ack'>;

const NO_SPACE = 'the cluster had no space for its record; free some space, or raise db.quotaBytes';

/** Returns the IDs of the jobs whose result or record has found no space. */
export function complete(run: Run, jobs: readonly Job[], ack: Ack): readonly number[] {
  if (ack.noRecord) return completeWithoutRecords(run, jobs);
  const { database, queue, startedAt } = run;
  const { queues } = database;
  const bytesBefore = countStoredBytes(queue) + jobs.length * JOB_BYTES;
  const results = new Map(ack.results?.map((result) => [result.id, result]));
  const defaultError = run.expectsResults ? null : RESULT_NOT_REQUESTED;
  const records = jobs.map((job) =>
    endRun(run, job, results.get(job.id) ?? { value: null, error: defaultError }),
  );
  const unstored: number[] = [];
  const kept = records.filter((record, i) => {
    if (fits(queue, record)) return true;
    unstored.push((jobs[i] as Job).id);
    if (record.result) record.resultError = Buffer.from(resultExceedsQueue(record.result.length));
    record.result = null;
    if (fits(queue, record)) return true;
    queues.values.remove([record.job]);
    return false;
  });
  // A new leader's clock may be behind that of the one that delivered the jobs.
  const completedAt = Math.max(startedAt, readWallTime(database));
  queues.completed.add(queue, { startedAt, completedAt }, kept);
  trimCompleted(database, queue, jobs.length + TRIM_SLACK);
  queues.finishedBytes += Math.max(0, bytesBefore - countStoredBytes(queue));
  queue.acknowledged += jobs.length;
  return unstored;
}

function completeWithoutRecords(run: Run, jobs: readonly Job[]): readonly number[] {
  const { queues } = run.database;
  for (const job of jobs.filter((it) => findContinuation(queues, it) === null))
    queues.awaited.end(job.id, (queue, id) => resultNotStored(queue, id, NO_SPACE));
  succeed(run, jobs);
  return jobs.map(({ id }) => id);
}

/** Returns whether a record fits once all older ones are removed. */
function fits({ bytes, maxBytes }: Queue, record: CompletedJob): boolean {
  return bytes + measureCompleted(record) <= maxBytes;
}

/** Returns the record of a run. A job that continues keeps its ID, so its record is a copy with a new one. */
function endRun(run: Run, job: Job, { value, error }: Omit<JobResult, 'id'>): CompletedJob {
  const { database, queue } = run;
  const { queues } = database;
  const continuation = findContinuation(queues, job);
  const ended = sliceRun(job, 0, 1);
  if (job.extras !== NO_EXTRAS) {
    const { maxAttempts, refunds } = job.extras;
    setExtras(ended, {
      ...NO_EXTRAS,
      maxAttempts,
      refunds,
      tickAt: findRunTick(job, continuation),
    });
  }
  if (continuation) ended.id = allocateJobIds(database, 1);
  const record = {
    job: continuation ? (queues.values.add(ended, queues.values.read([job]))[0] as Job) : ended,
    ordinal: 0,
    result: value?.bytes ?? null,
    resultError: error === null ? null : Buffer.from(error),
    progress: queues.progress.find(job),
    key: job.extras.hasKey ? Buffer.from(queues.keys.read(job.id).key) : null,
  };
  if (continuation) continueAfterSuccess(run, job, continuation);
  else {
    queues.awaited.end(job.id, (name) => jobCompleted(name, record));
    discardDetails(database, queue, job);
  }
  return record;
}

/** Returns an upper bound on what the records of an acknowledgement add to the stored data, besides its results. */
export function measureRecords(queues: QueueStore, { queue: name, claim: id, ids }: Ack): number {
  const queue = queues.catalog.find(name);
  const claim = queue?.completedList && queues.claims.find(queue.id, id);
  if (!claim) return 0;
  let bytes = queues.claims.expectsResults(claim) ? 0 : ids.length * RESULT_NOT_REQUESTED.length;
  if (queue.runningKeyBytes === 0) return bytes;
  const acknowledged = new Set(ids);
  for (const job of claim.jobs) {
    const entry = acknowledged.has(job.id) && findContinuation(queues, job);
    if (entry)
      bytes += JOB_BYTES + job.bytes + Buffer.byteLength(entry.key) + countLabelBytes(job.labels);
  }
  return bytes;
}
