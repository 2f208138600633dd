import assert from 'node:assert/strict';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Audit, Soak } from '../context.ts';
import { QUEUE as queue, type SoakGateway } from './gateway.ts';

const INTERVAL_MS = 500;
/** The leases outlast any run, so that a stranded job stays stranded. */
const TTL_MS = 365 * 86_400_000;

/** Publishes and works jobs, while a second worker hangs up during each of its takes. */
export async function startJobs(
  { load, report }: Soak,
  { call }: SoakGateway,
  random: Prng,
): Promise<Audit> {
  const createWorker = async () => ({
    lease: (await retryUntilDone(() => call('lease.grant', { ttl: TTL_MS }))).lease,
    serial: 1,
  });
  const workers = [await createWorker(), await createWorker()] as const;
  const counts = { published: 0, hangUps: 0 };
  const publish = async (): Promise<void> => {
    await call(`queues/${queue}/jobs`, counts.published, {
      headers: { 'Idempotency-Key': `${counts.published}` },
    });
    counts.published += 1;
  };
  const work = async (
    worker: (typeof workers)[number],
    wait: number,
    options = {},
  ): Promise<void> => {
    const { claim, jobs } = await call(
      'queue.take',
      { queue, ...worker, wait, limit: 10 },
      options,
    );
    for (const { id, attempt } of jobs) {
      await call('queue.ack', { queue, claim, ids: [id] });
      assert.equal(attempt, 1, `job ${id} lost an attempt`);
    }
    if (claim !== null) worker.serial += 1;
  };
  load.every('HTTP publishes', INTERVAL_MS, publish);
  load.every('HTTP worker', INTERVAL_MS, () => work(workers[0], INTERVAL_MS));
  load.every('HTTP hang-ups', 4 * INTERVAL_MS, async () => {
    const signal = AbortSignal.timeout(random.integer(1, 200));
    await work(workers[1], 25_000, { signal }).catch((error) => {
      if (!signal.aborted || !['ABORT_ERR', 'ECONNRESET'].includes(error.code)) throw error;
      counts.hangUps += 1;
    });
  });
  return async () => {
    await retryUntilDone(publish);
    const drain = async () => {
      for (const worker of workers) await work(worker, 0);
      return await call('queue.info', { queue });
    };
    const { published, acknowledged } = await until(
      'the HTTP workers',
      drain,
      ({ ready, running }) => ready + running === 0,
    );
    assert.deepEqual([published, acknowledged], [counts.published, counts.published]);
    report.progress(`gateway: ${JSON.stringify(counts)}`);
  };
}
