import assert from 'node:assert/strict';
import { withTimeout } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { DeliveryOrder } from '../checks/jobs.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { hasQueues, TrackedQueue } from '../queues/tracked-queue.ts';

const BACKLOG_JOBS = 4000;
const PLAN = { bytes: 500 } as const;
const INTERVAL_MS = 1000;
const JOBS_PER_STEP = 20;
/** The lease outlasts every outage, so the worker must get each job once, and in order. */
const WORKER = { concurrency: 500, ttlMs: 3_600_000 } as const;

/** Keeps ready and running jobs in a queue, so that every snapshot, install and backup has some. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak)) return undefined;
  const queue = new TrackedQueue(soak, 'backlog');
  const order = new DeliveryOrder();
  const stream = queue.open(soak.kv.cluster.nodes.client()).jobs(WORKER);
  const deliveries = stream[Symbol.asyncIterator]();

  async function countJobs(): Promise<number> {
    const { ready, running } = await queue.open().info();
    return ready + running;
  }

  async function fill(): Promise<void> {
    const missing = BACKLOG_JOBS - (await countJobs());
    await queue.publish(Array.from({ length: Math.max(0, missing) }, () => PLAN));
  }

  async function consume(count: number): Promise<void> {
    const acknowledgements: Promise<void>[] = [];
    for (let i = 0; i < count; i++) {
      const { done, value: delivery } = await deliveries.next();
      assert.ok(!done, 'the stream of jobs ended by itself');
      const problem = order.next(delivery);
      if (problem !== null) queue.fail(problem);
      const job = queue.start(delivery);
      acknowledgements.push(
        soak.report.attempt('queue backlog', () => queue.acknowledge(job, delivery)),
      );
    }
    await settleAll(acknowledgements);
  }

  soak.load.every('queue backlog', INTERVAL_MS, async () => {
    await fill();
    await consume(JOBS_PER_STEP);
  });
  return async () => {
    await withTimeout(consume(await retryUntilDone(countJobs)), 'the backlog did not drain');
    await queue.audit();
    await retryUntilDone(fill);
  };
};
