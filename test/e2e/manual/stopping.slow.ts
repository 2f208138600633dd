import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { startNode } from '../../../streams/index.ts';
import { PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { createGate } from '../../integration/queues/queue-fixture.ts';
import { compileRecipes } from './compile-recipes.ts';

const PAGE = 'docs/embedded-nodes.md';

test('the recipe for stopping every replica lets the last running job be acknowledged', async (t) => {
  const { waitForJobs } = (await compileRecipes(t, PAGE, 'async function waitForJobs'))();
  const { common, members } = await planCluster(t, 3);
  const startAll = () =>
    Promise.all(
      [1, 2, 3].map(async (id) => {
        const node = await startNode({ ...common, settings: {}, id, members, autoJoin: true });
        t.teardown(() => node.stop());
        await node.ready;
        return node;
      }),
    );
  const started = createGate();
  const handle = async () => {
    started.open();
    await sleep(4000);
  };
  const replicas = (await startAll()).map((node) => ({
    node,
    worker: node.client.queue('emails').work(handle),
  }));
  await replicas[0]?.node.client.queue('emails').publish('ada', PATIENT);
  await started.opened;
  await Promise.all(
    replicas.map(async ({ node, worker }) => {
      await worker.close();
      await waitForJobs([node.client.queue('other'), node.client.queue('emails')], 60_000);
      await node.stop();
    }),
  );

  const [node] = await startAll();
  t.like(await node?.client.queue('emails').info(PATIENT), { acknowledged: 1, running: 0 });
});
