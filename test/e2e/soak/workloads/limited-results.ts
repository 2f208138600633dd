import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { poll, startRounds, verifyFinished, waitFor } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const INTERVAL_MS = 6000;
const [COUNT, PERIOD_MS, PERIODS, RUNNING_MAX] = [4, 400, 3, 2];
const VALUES = Array.from({ length: COUNT * PERIODS }, (_, i) => i);
const WORKER = { concurrency: 3, prefetch: 2, ttlMs: WORKER_TTL_MS, onError: ignore } as const;
const HANDLER_MS = 30;

/** A timeout would count as an outage, so a wait that never ends is detected by polling instead. */
async function publishAndWait(queue: Queue<number>): Promise<unknown[]> {
  const jobs = await settleAll(VALUES.map((value) => queue.publish(value)));
  const ended = new AbortController();
  const results = settleAll(jobs.map(({ id }) => queue.result(id, { signal: ended.signal })));
  const end = () => ended.abort();
  results.then(end, end);
  await waitFor(queue, 'the results', () => ended.signal.aborted).finally(end);
  return await results;
}

async function runRound(queue: Queue<number>): Promise<void> {
  const rateLimit = { count: COUNT, periodMs: PERIOD_MS };
  await queue.configure({ rateLimit, maxRunning: RUNNING_MAX, keepCompleted: {} });
  const running = new Set<Job>();
  let peak = 0;
  const square = async (job: Job<number>): Promise<number> => {
    peak = Math.max(peak, [...running.add(job)].filter(({ signal }) => !signal.aborted).length);
    void job.progress(job.value);
    await sleep(HANDLER_MS);
    running.delete(job);
    return job.value ** 2;
  };
  const [workers, startMs] = [[1, 2].map(() => queue.work(square, WORKER)), performance.now()];
  try {
    const squares = VALUES.map((value) => value ** 2);
    assert.deepEqual(await publishAndWait(queue), squares);
    const elapsedMs = performance.now() - startMs;
    assert.ok(elapsedMs >= (PERIODS - 1) * PERIOD_MS, `${queue.name} drained in ${elapsedMs} ms`);
  } finally {
    await Promise.all(workers.map((worker) => worker.close()));
  }
  assert.ok(peak <= RUNNING_MAX, `${queue.name} ran ${peak} jobs at once`);
  await verifyFinished(queue);
  assert.equal((await queue.info()).completed, VALUES.length);
  await queue.configure({ keepCompleted: { ageMs: PERIOD_MS } });
  await poll(`${queue.name} kept its history`, async () => (await queue.info()).completed === 0);
}

/** Waits for the results of jobs in a queue with both limits. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.jobHistory)) return undefined;
  return startRounds(soak, 'results', INTERVAL_MS, runRound);
};
