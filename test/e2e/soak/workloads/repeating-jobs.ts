import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, PublishOptions } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { checkRunCount, KeyRuns } from '../checks/job-runs.ts';
import type { Audit, Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { poll } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const PERIOD_MS = 2000;
const REPEATS = {
  interval: { everyMs: PERIOD_MS },
  cron: { cron: '*/2 * * * * *', timeZone: 'Asia/Kathmandu' },
} as const;
/** This is not a multiple of the period, so that some declarations find the job running. */
const DECLARE_INTERVAL_MS = 5300;
const RUN_MS_MAX = 500;

async function startJob(
  soak: Soak,
  random: Prng,
  key: string,
  repeat: PublishOptions['repeat'],
): Promise<Audit> {
  const queue = soak.kv.cluster.client.queue<number>(`repeating/${key}`);
  const fail = (problem: string): void => soak.report.fail(`queue ${queue.name}`, problem);
  // An application declares its repeating jobs at every start.
  const declare = () => queue.publish(0, { key, repeat, replace: true });
  let last = { acknowledged: 0, atMs: performance.now() };
  await retryUntilDone(() => queue.configure({ backoffMs: 50 }));
  const { id } = await retryUntilDone(declare);
  soak.load.every(`queue ${queue.name}`, DECLARE_INTERVAL_MS, async () => {
    assert.deepEqual(await declare(), { id, added: false });
  });
  const runs = new KeyRuns();
  const run = async (job: Job<number>): Promise<void> => {
    const problem = runs.start(job);
    if (problem !== null) fail(problem);
    if (job.id !== id || job.attempt !== 1)
      fail(`job ${id} ran as attempt ${job.attempt} of job ${job.id}`);
    await sleep(random.between(0, RUN_MS_MAX));
    runs.stop(job);
    soak.jobCounts.repetitions += 1;
  };
  queue.work(run, { concurrency: 2, ttlMs: WORKER_TTL_MS, onError: ignore });

  const readInfo = () => retryUntilDone(() => queue.info());
  return async () => {
    const before = (await readInfo()).acknowledged;
    await poll(`${queue.name} has stopped`, async () => (await readInfo()).acknowledged > before);
    const atMs = performance.now();
    const { ready, running, delayed, dead, acknowledged } = await readInfo();
    assert.deepEqual({ jobs: ready + running + delayed, dead }, { jobs: 1, dead: 0 });
    const elapsedMs = performance.now() - last.atMs;
    const problem = checkRunCount(acknowledged - last.acknowledged, elapsedMs, PERIOD_MS);
    if (problem !== null) fail(problem);
    last = { acknowledged, atMs };
  };
}

/** Runs one repeating job of each kind, which must neither stop nor run more often than it ticks. */
export const start: Workload = async (soak, random) => {
  if (!hasQueues(soak, FEATURES.jobKeys)) return undefined;
  const audits = await Promise.all(
    Object.entries(REPEATS).map(([key, repeat]) => startJob(soak, random, key, repeat)),
  );
  return async () => void (await settleAll(audits.map((audit) => audit())));
};
