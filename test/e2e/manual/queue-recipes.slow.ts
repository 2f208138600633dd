import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { createGate, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/queue-recipes.md';
const NAMES = ['waitForTurn', 'finishWith', 'waitForResult', 'reportProgress', 'readProgress'];

test('the recipes for queues work as the manual prints them', async (t) => {
  const blocks = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8')).map(({ code }) => code);
  const body = blocks.join('\n').replace(/^import .*$/gm, '');
  const directory = temporaryDirectory(t);
  const file = join(directory, 'recipes.mts');
  const head = "import { setTimeout as sleep } from 'node:timers/promises';";
  writeFileSync(file, `${head}\nexport default (client) => {\n${body}\nreturn { ${NAMES} };\n};`);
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
