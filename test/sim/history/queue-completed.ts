/** Completed jobs, results and progress in the reference model (queue-model.ts). */
import { RESULT_NOT_REQUESTED, resultExceedsQueue } from '../../../lib/kv/stored-errors.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { measure } from './queue-completed-retention.ts';
import type { QueueRequest } from './queue-request.ts';
import { acknowledge, type Run } from './queue-runs.ts';
import {
  type CompletedRecord,
  countBytes,
  countEvent,
  type ModelQueue,
  tickOf,
} from './queue-state.ts';
import { estimateWallClock, nextJobId } from './queue-times.ts';

/** Acknowledges runs that have stopped, and returns the IDs of those whose result or record is not kept. */
export function complete(queue: ModelQueue, runs: readonly Run[], request: QueueRequest): number[] {
  const { keepCompleted, maxBytes } = queue.options;
  if (!keepCompleted || request.noRecord) {
    // The jobs that continue end their turns first.
    const continues = ({ job }: Run): number => Number(Boolean(job.repeat ?? job.successor));
    for (const run of runs.toSorted((a, b) => continues(b) - continues(a))) acknowledge(run);
    return keepCompleted ? runs.map(({ job }) => job.id) : [];
  }
  const ended = runs.map((run) => {
    const record = createRecord(run, request);
    acknowledge(run);
    countEvent(run.state, 'jobCompleted');
    return { id: run.job.id, record };
  });
  const fits = (record: CompletedRecord): boolean =>
    countBytes(queue) + measure(record) <= maxBytes;
  const records = ended.map(({ record }) => (fits(record) ? record : dropResult(record)));
  queue.lastCompleted = ended.map(({ record }) => record);
  queue.completed = [...queue.completed, ...records.filter(fits)];
  return ended.filter(({ record }) => !fits(record)).map(({ id }) => id);
}

function createRecord({ state, job, holder }: Run, { results }: QueueRequest): CompletedRecord {
  const { value, attempts, priority, key, group, maxAttempts, publishedAt, progress } = job;
  const { startedAt, expectsResults } = holder;
  const result = results?.find(({ id }) => id === job.id);
  const resultError = result || expectsResults ? result?.error : RESULT_NOT_REQUESTED;
  const optional = {
    key,
    group,
    maxAttempts,
    publishedAt,
    startedAt,
    tickAt: tickOf(job),
    resultError,
  };
  return {
    id: job.repeat || job.successor ? nextJobId(state) : job.id,
    state: 'completed',
    value,
    attempts,
    priority,
    deliveries: attempts + job.spared,
    completedAt: Math.max(Number(startedAt), Number(estimateWallClock(state))),
    ...Object.fromEntries(Object.entries(optional).filter(([, it]) => it)),
    ...(result?.value !== undefined && { result: result.value }),
    ...(progress && { progress: progress.value }),
  };
}

function dropResult({ result, ...record }: CompletedRecord): CompletedRecord {
  return result === undefined
    ? record
    : { ...record, resultError: resultExceedsQueue(pack(result).length) };
}

/** Returns the number of the removed jobs. */
export function removeCompleted(
  queue: ModelQueue,
  matches: (record: CompletedRecord, index: number) => boolean,
): number {
  const before = queue.completed.length;
  queue.completed = queue.completed.filter((record, i) => !matches(record, i));
  return before - queue.completed.length;
}

export function reportProgress(queue: ModelQueue, request: QueueRequest): ReplyFields {
  const { job: id = 0, claim = 0, serial = 0, value } = request;
  const job = queue.jobs.get(id);
  if (job?.holder?.claim !== claim || job.isRemoved) return { lost: [id] };
  const isOutdated = serial > 0 && job.progress?.claim === claim && job.progress.serial >= serial;
  if (!isOutdated) job.progress = { value, claim, serial };
  return { lost: [] };
}

export function listCompleted({ completed, options }: ModelQueue): CompletedRecord[] {
  return completed.map((record) => ({ maxAttempts: options.maxAttempts, ...record }));
}

/** Returns the reply to `queue.result`. An error has only its code. */
export function readResult(queue: ModelQueue, { job: id = 0, wait }: QueueRequest): ReplyFields {
  const records = wait ? [...queue.lastCompleted, ...queue.completed] : queue.completed;
  const [job, record] = [queue.jobs.get(id), records.find((it) => it.id === id)];
  if (job?.isDead) return { code: 'JOB_FAILED' };
  if (!queue.options.keepCompleted || (job?.successor ?? job)?.repeat)
    return { code: 'BAD_REQUEST' };
  if (job && !job.isRemoved) return { completed: false };
  if (!record || 'resultError' in record) return { code: 'NO_RESULT' };
  return { completed: true, ...('result' in record && { value: record['result'] }) };
}
