import { fileURLToPath } from 'node:url';
import type { Harness } from '../../lib/cli/bench/harness.ts';
import { round3 } from '../../lib/cli/bench/stats.ts';
import { startHost } from '../host-process.ts';
import { fill } from '../queue-costs.ts';
import { JOB_VALUE } from '../queue-loads.ts';
import { printFigures, withOwnCluster } from './own-cluster.ts';
import type { JobStart } from './rate-worker.ts';

const WORKER = fileURLToPath(new URL('./rate-worker.js', import.meta.url));
const RATE_LIMIT = { count: 100, periodMs: 1000 };
const PROCESSES = 3;
const SLOTS_PER_PROCESS = 8;

/**
 * Measures the share of an allowed rate that workers reach, with one period for each round. The time runs
 * from the first job of the second period to that of the last, so the initial burst does not count.
 */
export function measureRateShare(harness: Harness): Promise<void> {
  const [{ rounds }, { count, periodMs }] = [harness.options, RATE_LIMIT];
  const jobs = (rounds + 2) * count;
  return withOwnCluster(harness, 'rate', 3, async ({ client, cluster }) => {
    const queue = client.queue('rate');
    await queue.configure({ rateLimit: RATE_LIMIT, keepCompleted: { count: jobs } });
    const backend = {
      endpoints: cluster.addresses.map((it) => it.client),
      concurrency: SLOTS_PER_PROCESS,
    };
    const workers = await Promise.all(
      Array.from({ length: PROCESSES }, () => startHost(harness, 'raftmq', WORKER, backend)),
    );
    const before = await client.status();
    await fill(queue, jobs, JOB_VALUE);
    await queue.idle();
    const entries = (await client.status()).last - before.last;
    for (const worker of workers) await worker.close();
    const starts: JobStart[] = [];
    for await (const { result } of queue.list({ state: 'completed' }))
      starts.push(result as JobStart);
    const times = starts.map(({ atMs }) => atMs).sort((a, b) => a - b);
    const pids = [...new Set(starts.map(({ pid }) => pid))];
    printFigures(harness, 'rate', {
      share: round3((rounds * periodMs) / (Number(times.at(-count)) - Number(times[count]))),
      entries_per_job: round3(entries / jobs),
      jobs_by_process: pids.map((pid) => starts.filter((it) => it.pid === pid).length),
    });
  });
}
