import test, { type ExecutionContext } from 'ava';
import { createGate, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { compileRecipes } from './compile-recipes.ts';

/** Compiles the functions of the page, and binds them to the client of a new cluster. */
async function loadRecipes(t: ExecutionContext) {
  const bind = await compileRecipes(t, 'docs/queue-recipes.md');
  const client = (await startInProcessCluster(t, 1)).client();
  return { client, recipes: bind(client) };
}

test('the recipe for repeating jobs keeps one job per customer, at the latest time', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  await recipes.setReportTime('ada', 6, 'UTC');
  await recipes.setReportTime('grace', 6, 'UTC');
  await recipes.setReportTime('ada', 10, 'Asia/Tokyo');
  t.is(new Date(await recipes.findNextReport('ada')).getUTCHours(), 1);
  await recipes.cancelReports('ada');
  t.is(await recipes.findNextReport('ada'), undefined);
  const { ready, delayed } = await client.queue('reports').info();
  t.is(ready + delayed, 1);
});

test('the recipes for rate limits, results and progress work as printed', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  const [limited, startMs] = [client.queue('limited'), performance.now()];
  await Promise.all(range(7).map((n) => limited.publish(n)));
  limited.work(({ signal }) => recipes.waitForTurn('mail', 3, signal), { concurrency: 7 });
  await untilCounts(limited, { acknowledged: 7 });
  t.true(performance.now() - startMs >= 2000, 'seven jobs need three windows');

  const [queue, gate] = [client.queue<number>('doubled'), createGate()];
  queue.work(
    async (job) => {
      if (job.value < 0) return await job.fail('negative');
      await recipes.reportProgress(job, 50);
      await gate.opened;
      await recipes.finishWith(job, 2 * job.value);
    },
    { onError: () => {} },
  );
  const { id } = await queue.publish(21);
  const result = recipes.waitForResult(queue, id);
  await eventually(async () => (await recipes.readProgress(id)) === 50);
  gate.open();
  t.is(await result, 42);
  await t.throwsAsync(recipes.waitForResult(queue, (await queue.publish(-1)).id), {
    message: /negative/,
  });
});
