import type { Prng } from '../../../../lib/sim/prng.ts';
import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { WorkerProgress } from '../checks/jobs.ts';
import type { Audit, Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { hasQueues, type PublishPlan, TrackedQueue } from '../queues/tracked-queue.ts';
import { Workers } from '../queues/workers.ts';

const INTERVAL_MS = 250;
const BATCH_JOBS = 15;
/** On a busy host, the producer slows down at this backlog, so that an audit can drain it in time. */
const WAITING_JOBS_MAX = 60;
/** A worker may be idle for this long while the cluster accepts jobs. */
const IDLE_MS_MAX = 40_000;
const TEMPORARY_WORKER_INTERVAL_MS = 4000;
/** Before cluster version 7, faults use up attempts, and no job of these queues may become a dead letter. */
const SETTINGS = { maxAttempts: 100, backoffMs: 50 } as const;

function planJob(random: Prng): PublishPlan {
  const plan = {
    bytes: random.happens(0.002) ? Math.round(2 ** random.between(14, 19.5)) : 100,
    hasResult: random.happens(0.2),
    failsOnce: random.happens(0.03),
  };
  if (random.happens(0.03)) return { ...plan, isInTxn: true };
  const delay = random.happens(0.05) ? { delayMs: random.integer(1, 1500) } : {};
  // The cluster keeps each key for a day, which adds about 2 MiB per hour.
  return { ...plan, ...delay, hasOnce: random.happens(0.05) };
}

async function startQueue(
  soak: Soak,
  random: Prng,
  kind: 'startHandler' | 'startStream',
  name: string,
): Promise<Audit> {
  const { load, kv } = soak;
  const queue = new TrackedQueue(soak, name);
  const workers = new Workers(soak, queue, random);
  const progress = new WorkerProgress(IDLE_MS_MAX / INTERVAL_MS);
  const [lasting, temporary] = [kv.cluster.nodes.client(), kv.cluster.nodes.client()];
  await retryUntilDone(() => queue.open().configure(SETTINGS));
  workers[kind](lasting, () => progress.onJob());

  load.every(`queue ${name}`, INTERVAL_MS, async () => {
    await queue.repeatUnknown();
    const length = queue.tracker.waiting < WAITING_JOBS_MAX ? BATCH_JOBS : 1;
    const plans = Array.from({ length }, () => planJob(random));
    const jobs = await queue.publish(plans);
    const problem = progress.onBatch();
    if (problem !== null) queue.fail(problem);
    const repeated = jobs.find((_, i) => plans[i]?.hasOnce);
    if (repeated && random.happens(0.3)) await queue.repeat(repeated, temporary);
  });
  const endings = [
    () => workers.closeWorker(temporary),
    () => workers.closeClient(),
    () => workers.stall(temporary),
  ];
  let turn = 0;
  load.every(`queue ${name}`, TEMPORARY_WORKER_INTERVAL_MS, async () => {
    await endings[turn++ % endings.length]?.();
  });

  // The temporary workers have ended, so the lasting one drains the queue alone.
  return async () => {
    await retryUntilDone(() => queue.repeatUnknown());
    await until(
      `the queue ${name} to drain`,
      () => queue.open().info(),
      ({ ready, running, delayed }) => ready + running + delayed === 0,
    );
    await queue.audit();
  };
}

/** Passes numbered jobs through two work queues, whose workers fail, close and stall. */
export const start: Workload = async (soak, random) => {
  if (!hasQueues(soak)) return undefined;
  const audits = await Promise.all([
    startQueue(soak, random, 'startHandler', 'handled'),
    startQueue(soak, random, 'startStream', 'streamed'),
  ]);
  return async () => void (await settleAll(audits.map((audit) => audit())));
};
