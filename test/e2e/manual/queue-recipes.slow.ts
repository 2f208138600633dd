import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import type { Job } from '../../../lib/client/client.ts';
import { collect, createGate, range, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';
import { compileRecipes } from './compile-recipes.ts';

const PAGE = 'docs/queue-recipes.md';
const HOURLY = { everyMs: 3_600_000 };

/** Compiles the functions of the page, and binds them to the client of a new cluster. */
async function loadRecipes(t: ExecutionContext) {
  const bind = await compileRecipes(t, PAGE);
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

test('the recipes for schedules list them in any state, and run one without moving its tick', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  const queue = client.queue('reports');
  await queue.publish('sales', { key: 'hourly', repeat: HOURLY, maxAttempts: 2 });
  await queue.publish('plain', { key: 'plain', delayMs: 3_600_000 });
  const next = Number((await queue.get({ key: 'hourly' }))?.readyAt);
  await t.throwsAsync(recipes.runNow(queue, 'plain'), { message: /no schedule plain/ });
  await recipes.runNow(queue, 'hourly');
  await recipes.runNow(queue, 'hourly');
  const runs: unknown[] = [];
  const worker = queue.work((job) => runs.push([job.value, job.maxAttempts, job.tickAt]));
  await queue.idle();
  await worker.close();
  t.deepEqual(runs, [['sales', 2, undefined]]);

  await queue.publish('due', { key: 'due', repeat: { everyMs: 200 } });
  await untilCounts(queue, { ready: 1 });
  const schedules = await collect<{ key: string }>(recipes.listSchedules(queue));
  t.deepEqual(
    schedules.sort((a, b) => a.key.localeCompare(b.key)),
    [
      { key: 'due', repeat: { everyMs: 200 }, state: 'ready', next: undefined },
      { key: 'hourly', repeat: HOURLY, state: 'delayed', next },
    ],
  );
});

test('the recipe for saving progress skips finished steps only within one run', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  const queue = client.queue('orders');
  await queue.configure({ maxAttempts: 3, backoffMs: 0 });
  const log: string[] = [];
  let mail = (job: Job): unknown =>
    once(job.signal, 'abort').then(() => job.signal.throwIfAborted());
  const handle = (job: Job) =>
    recipes.runSteps(job, {
      invoice: () => log.push('invoice'),
      mail: () => log.push('mail') && mail(job),
    });
  const fail = () => Promise.reject(new Error('the mail server is down'));
  const takeLog = () => log.splice(0).join(' ');

  await queue.publish(1);
  const worker = queue.work(handle, { onError: () => {} });
  await eventually(() => log.includes('mail'));
  await worker.close({ waitMs: 0 });
  t.is(takeLog(), 'invoice mail');
  mail = fail;
  queue.work(handle, { onError: () => {} });
  await untilCounts(queue, { dead: 1 });
  t.is(takeLog(), 'mail mail mail');

  mail = () => {};
  await queue.retryDead();
  await untilCounts(queue, { acknowledged: 1 });
  t.is(takeLog(), 'mail');
  t.deepEqual((await client.prefix('steps/')).entries, []);

  mail = (job) => job.value === 2 && queue.publish(3, { key: 'k', replace: true }).then(fail);
  await queue.publish(2, { key: 'k' });
  await untilCounts(queue, { acknowledged: 2 });
  t.is(takeLog(), 'invoice mail invoice mail', 'a replacement starts over');

  mail = fail;
  await queue.publish(4, { key: 'k', repeat: { everyMs: 200 } });
  await eventually(() => log.length > 4);
  t.regex(takeLog(), /^invoice mail mail mail invoice/, 'the next tick starts over');
});

test("the worker with BullMQ's defaults repeats a job after a kill, but not after an error", async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const emails = cluster.client().queue('emails');
  const printed = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8'))[0]?.code ?? '';
  const program = printed.replace(/tcp:[^']+/, String(cluster.config.nodes[0]?.client));
  t.not(program, printed);
  const start = (send: string) => {
    const source = `const send = ({ to }) => { console.log(to); ${send} };\n${program}`;
    const child = spawn(process.execPath, ['--input-type=module', '--eval', source]);
    t.teardown(() => void child.kill('SIGKILL'));
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => {
        output += data;
      });
    return {
      count: (text: string) => output.split(text).length - 1,
      stop: (signal: NodeJS.Signals) => child.kill(signal) && once(child, 'close'),
    };
  };

  // Each start of the program publishes one job.
  const failing = start("throw new Error('no such mailbox');");
  await untilCounts(emails, { dead: 1 });
  t.deepEqual(await failing.stop('SIGTERM'), [0, null]);
  t.deepEqual([failing.count('ada@'), failing.count('no such mailbox')], [1, 1]);

  const killed = start('return new Promise(() => {});');
  await eventually(() => killed.count('ada@') === 1);
  await killed.stop('SIGKILL');

  const stopped = start(
    "return new Promise((resolve) => process.once('SIGTERM', () => setTimeout(resolve, 200)));",
  );
  await eventually(() => stopped.count('ada@') === 2, 'the job did not return', 120_000);
  t.deepEqual(await stopped.stop('SIGTERM'), [0, null]);
  t.like(await emails.info(), { acknowledged: 2, dead: 1, ready: 0, running: 0 });
});
