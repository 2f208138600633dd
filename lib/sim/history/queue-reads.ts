import { isDeepStrictEqual } from 'node:util';
import type { QueueSummary } from '../../storage/queue-hooks.ts';
import type { ReplyFields } from './operation.ts';
import {
  countBytes,
  createQueue,
  listJobs,
  type ModelQueue,
  type QueueModel,
  type QueueRequest,
  stateOf,
} from './queue-model.ts';

export const QUEUE_READS: readonly string[] = ['queue.info', 'queue.list', 'queue.dead'];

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
  const dead = listJobs(byName.get(name) ?? createQueue())
    .filter(({ id, reason }) => reason !== null && id >= Number(from ?? 0))
    .map(({ id, value, attempts, reason }) => ({ id, value, attempts, reason }));
  return isDeepStrictEqual(reply, { jobs: dead.slice(0, limit), more: dead.length > limit });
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
  const { published, acknowledged, options } = queue;
  const bytes = countBytes(jobs);
  return { queue: name, ...counts, bytes, age, published, acknowledged, ...options };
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
