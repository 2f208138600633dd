import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Job } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { startProcess } from '../cli/process.ts';
import { range, untilCounts } from './queue-fixture.ts';

const LIBRARY = new URL('../../../lib/client/client.js', import.meta.url).href;

test('a worker reports an outage, and closes by its deadline without a cluster', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const queue = cluster.client({ timeoutMs: 1000 }).queue('q');
  await cluster.client().queue('q').publish('job');
  const jobs: (Job | undefined)[] = [];
  const worker = queue.work(() => new Promise(() => {}), {
    concurrency: 2,
    ttlMs: 3000,
    onError: (_, job) => jobs.push(job),
  });
  await untilCounts(cluster.client().queue('q'), { running: 1 });
  await cluster.stop(1);
  await eventually(() => jobs.length > 0);
  await worker.close({ waitMs: 0 });
  t.deepEqual(new Set(jobs), new Set([undefined]));
});

test('the acknowledgement of a prefetched job does not wait for the next one to unblock', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const queue = cluster.client().queue('q');
  await Promise.all([0, 200, 600_000].map((ms) => queue.publish(ms)));
  const program = `
    import { connect } from '${LIBRARY}';
    const client = connect({ endpoints: ['${cluster.config.nodes[0]?.client}'] });
    const cell = new Int32Array(new SharedArrayBuffer(4));
    client.queue('q').work(({ value }) => Atomics.wait(cell, 0, 0, value), { prefetch: 2 });`;
  const worker = startProcess(t, process.execPath, ['--input-type=module', '--eval', program]);
  t.like(await untilCounts(queue, { acknowledged: 2 }), { running: 1 });
  worker.signal('SIGKILL');
});

test('downtime counts toward a delay', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const queue = cluster.client().queue('q');
  await queue.publish('job', { delayMs: 4000 });
  await cluster.stop(1);
  await sleep(5200);
  await cluster.boot(1);
  // A write makes the leader record its wall clock first.
  await queue.configure({});
  t.like(await queue.info(), { ready: 1, delayed: 0 });
});

const BLOCKING_WORKERS = {
  'at once': 'queue.work(block, options)',
  'after a promise': 'queue.work(async (job) => { await null; block(job); }, options)',
  'after a timer': 'queue.work(async (job) => { await sleep(20); block(job); }, options)',
  'after a prefetch': 'queue.work(block, { ...options, concurrency: 1, prefetch: 16 })',
  'in a loop': 'for await (const job of queue.jobs(options)) { block(job); void job.ack(); }',
};

for (const [when, source] of Object.entries(BLOCKING_WORKERS)) {
  test(`short jobs that block ${when} run once, although together they outlast the TTL`, async (t) => {
    const cluster = await startInProcessCluster(t, 1);
    const queue = cluster.client().queue('q');
    await Promise.all(range(16).map((n) => queue.publish(n)));
    const program = `
      import { setTimeout as sleep } from 'node:timers/promises';
      import { connect } from '${LIBRARY}';
      const queue = connect({ endpoints: ['${cluster.config.nodes[0]?.client}'] }).queue('q');
      const options = { concurrency: 16, ttlMs: 6000 };
      const cell = new Int32Array(new SharedArrayBuffer(4));
      const block = ({ attempt }) => { Atomics.wait(cell, 0, 0, 500); console.log(attempt); };
      ${source};`;
    const worker = startProcess(t, process.execPath, ['--input-type=module', '--eval', program]);
    await untilCounts(queue, { acknowledged: 16 });
    worker.signal('SIGKILL');
    t.deepEqual((await worker.finish()).lines, Array(16).fill('1'));
  });
}
