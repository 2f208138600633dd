import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { createGate, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/queue-recipes.md';

/** Compiles the functions of the page, and binds them to the client of a new cluster. */
async function loadRecipes(t: ExecutionContext) {
  const blocks = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8')).map(({ code }) => code);
  const body = blocks.join('\n').replace(/^import .*$/gm, '');
  const names = [...body.matchAll(/^async function (\w+)/gm)].map(([, name]) => name);
  const directory = temporaryDirectory(t);
  const file = join(directory, 'recipes.mts');
  const head = "import { setTimeout as sleep } from 'node:timers/promises';";
  writeFileSync(file, `${head}\nexport default (client) => {\n${body}\nreturn { ${names} };\n};`);
  execFileSync('node_modules/.bin/tsc', [
    '--ignoreConfig',
    '--noCheck',
    '--target',
    'es2022',
    file,
  ]);
  const client = (await startInProcessCluster(t, 1)).client();
  const recipes = (await import(pathToFileURL(join(directory, 'recipes.mjs')).href)).default(
    client,
  );
  return { client, recipes };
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
