import { isDeepStrictEqual } from 'node:util';
import type { QueueSummary } from '../../storage/queue-hooks.ts';
import type { ReplyFields } from './operation.ts';
import type { QueueModel, QueueRequest } from './queue-model.ts';
import {
  countBytes,
  createQueue,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  stateOf,
} from './queue-state.ts';

export const QUEUE_READS: readonly string[] = [
  'queue.info',
  'queue.list',
  'queue.dead',
  'queue.get',
  'queue.jobs',
];

const PAGE_ITEMS = 100;

/**
 * Returns whether the model's current state explains every field of the reply to a read.
 *
 * @param now The log time.
 */
export function matchesQueueRead(
  { byName }: QueueModel,
  request: QueueRequest,
  { ok: _, ...reply }: ReplyFields,
  now: number,
): boolean {
  const { op, queue: name = '', from, limit = PAGE_ITEMS } = request;
  const summarizeByName = (it: string): QueueSummary =>
    summarize(it, byName.get(it) ?? createQueue(), now);
  if (op === 'queue.info') {
    const { found, ...summary } = reply;
    const actual = [summary as QueueSummary];
    return found === byName.has(name) && matchSummaries(actual, [summarizeByName(name)]);
  }
  if (op === 'queue.list') {
    const names = [...byName.keys()].filter((it) => it >= String(from ?? '')).sort();
    const expected = names.slice(0, limit).map(summarizeByName);
    const actual = reply['queues'] as readonly QueueSummary[];
    return reply['more'] === names.length > limit && matchSummaries(actual, expected);
  }
  const queue = byName.get(name) ?? createQueue();
  if (op === 'queue.get') {
    const job = queue.jobs.get(Number(request.job));
    return isDeepStrictEqual(reply, { job: job ? toRecord(job, now) : null });
  }
  if (op === 'queue.jobs') {
    const jobs = listInState(queue, request.state ?? 'ready', now).map((job) => toRecord(job, now));
    const hasMore = jobs.length > limit;
    return (
      isDeepStrictEqual(reply['jobs'], jobs.slice(0, limit)) && hasMore === (reply['next'] !== null)
    );
  }
  const dead = listJobs(queue)
    .filter(({ id, isDead }) => isDead && id >= Number(from ?? 0))
    .map(({ id, value, attempts, reason }) => ({ id, value, attempts, reason }));
  return isDeepStrictEqual(reply, { jobs: dead.slice(0, limit), more: dead.length > limit });
}

export function toRecord(job: ModelJob, now: number): object {
  const { id, value, attempts, priority, reason } = job;
  return {
    id,
    state: stateOf(job, now),
    value,
    attempts,
    priority,
    ...(reason !== null && { reason }),
  };
}

function summarize(name: string, queue: ModelQueue, now: number): QueueSummary {
  const counts = { ready: 0, running: 0, delayed: 0, dead: 0 };
  const jobs = listJobs(queue);
  let age = 0;
  for (const job of jobs) {
    const state = stateOf(job, now);
    counts[state] += 1;
    if (state === 'ready') age = Math.max(age, now - job.readyAt);
  }
  const { published, acknowledged, options, paused } = queue;
  const bytes = countBytes(jobs);
  return { queue: name, ...counts, bytes, age, published, acknowledged, ...options, paused };
}

/**
 * A node adds the time since its last clock entry to each `age`. The log does not record that lag,
 * but it cannot be negative, and it is the same for all queues of one reply, apart from rounding.
 */
function matchSummaries(
  actual: readonly QueueSummary[],
  expected: readonly QueueSummary[],
): boolean {
  const lags: number[] = [];
  const withLag = expected.map((summary, i) => {
    if (summary.ready === 0) return summary;
    const age = Number(actual[i]?.age);
    lags.push(age - summary.age);
    return { ...summary, age };
  });
  const isLagPlausible = lags.every((lag) => lag >= 0 && lag <= Math.min(...lags) + 1);
  return isLagPlausible && isDeepStrictEqual(actual, withLag);
}
