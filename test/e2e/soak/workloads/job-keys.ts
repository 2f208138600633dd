import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { KeyRuns } from '../checks/job-runs.ts';
import type { Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { IDLE_OPTIONS, startRounds, verifyFinished, waitFor } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const INTERVAL_MS = 4000;
/** The first run of this key lasts until all its replacements are published. */
const HELD_KEY = 'held';
const KEYS: readonly string[] = [HELD_KEY, 'a', 'b'];
const LAST_VALUE = 4;
const PAUSE_MS_MAX = 80;
const DAY_MS = 86_400_000;

async function findAndRemove(queue: Queue<number>): Promise<void> {
  const key = 'unwanted';
  const { id } = await queue.publish(1, { key, delayMs: DAY_MS });
  assert.deepEqual(await queue.publish(2, { key }), { id, added: false });
  const { state, value, publishedAt, readyAt } = (await queue.get({ key })) ?? {};
  assert.deepEqual([state, value], ['delayed', 1]);
  const delayMs = Number(readyAt) - Number(publishedAt);
  assert.ok(
    Math.abs(delayMs - DAY_MS) < DAY_MS / 100,
    `a delay of a day is shown as ${delayMs} ms`,
  );
  assert.deepEqual(await queue.remove({ key }), { removed: 1 });
}

async function replaceValues(
  queue: Queue<number>,
  key: string,
  runs: KeyRuns,
  random: Prng,
): Promise<void> {
  const { id } = await queue.publish(1, { key });
  if (key === HELD_KEY) {
    await waitFor(queue, 'the first run', () => runs.newest.has(key));
    const record = await queue.get({ key });
    // A fault may have ended the lease of the worker.
    if (record?.state === 'running') assert.equal(record.worker, `${hostname()}:${process.pid}`);
  }
  for (let value = 2; value <= LAST_VALUE; value += 1) {
    await sleep(random.between(0, PAUSE_MS_MAX));
    const result = await queue.publish(value, { key, replace: true });
    if (key === HELD_KEY && value === 2) assert.deepEqual(result, { id, added: false });
  }
}

async function runRound({ report }: Soak, random: Prng, queue: Queue<number>): Promise<void> {
  // Without a backoff, a suspect is never delayed, so `idle` waits for it too.
  await queue.configure({ backoffMs: 0 });
  const runs = new KeyRuns();
  let published: Promise<unknown> = Promise.resolve();
  const run = async (job: Job<number>): Promise<void> => {
    const problem = runs.start(job);
    if (problem !== null) report.fail('job keys', `${queue.name}: ${problem}`);
    await (job.key === HELD_KEY ? published.catch(ignore) : sleep(random.between(0, PAUSE_MS_MAX)));
    runs.stop(job);
  };
  const worker = queue.work(run, { concurrency: 4, ttlMs: WORKER_TTL_MS, onError: ignore });
  try {
    published = settleAll(KEYS.map((key) => replaceValues(queue, key, runs, random)));
    await published;
    await queue.idle(IDLE_OPTIONS);
  } finally {
    await worker.close();
  }
  assert.deepEqual(runs.newest, new Map(KEYS.map((key) => [key, LAST_VALUE])));
  await verifyFinished(queue);
  assert.equal(await queue.get({ key: HELD_KEY }), undefined);
  await findAndRemove(queue);
}

/** Replaces waiting and running jobs by their keys, and waits with `idle` until the last values have run. */
export const start: Workload = async (soak, random) => {
  if (!hasQueues(soak, FEATURES.jobKeys)) return undefined;
  return startRounds<number>(soak, 'keys', INTERVAL_MS, (queue) => runRound(soak, random, queue));
};
