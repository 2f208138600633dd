import { once } from 'node:events';
import test from 'ava';
import { startNode } from '../../../streams/index.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { planCluster } from '../machine/embedding.ts';
import { untilCounts } from './queue-fixture.ts';

test.serial("startNode's client publishes and works, and stopping returns its jobs", async (t) => {
  const { options } = await planCluster(t);
  const attempts: number[] = [];
  for (const run of [1, 2]) {
    const node = await startNode(options());
    t.teardown(() => node.stop());
    const queue = node.client.queue('q');
    queue.work(({ attempt }) => new Promise(() => attempts.push(attempt)), { ttlMs: 600_000 });
    await queue.publish('job', { once: 'only' });
    await eventually(() => attempts.length === run);
    await node.stop({ waitMs: 0 });
  }
  t.deepEqual(attempts, [1, 1]);
});

test.serial('a handler that returns because its signal aborted does not acknowledge', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const queue = cluster.client().queue('q');
  await queue.publish('job');
  const runs: string[] = [];
  queue.work(
    async ({ signal }) => {
      if (runs.length === 0) await Promise.all([once(signal, 'abort'), cluster.stop(1)]);
      runs.push(signal.aborted ? 'gave up' : 'finished');
    },
    { ttlMs: 3000 },
  );
  await eventually(() => runs.length > 0);
  // The lease outlasts the outage in the cluster, which would accept an acknowledgement.
  await cluster.boot(1);
  await untilCounts(queue, { acknowledged: 1 });
  t.deepEqual(runs, ['gave up', 'finished']);
});
