import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import * as sdk from '@opentelemetry/sdk-trace-node';
import test, { type ExecutionContext } from 'ava';
import type { Job } from '../../../lib/client/client.ts';
import { collect, untilCounts } from '../../integration/queues/queue-fixture.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';
import { compileRecipes, importTracing } from './compile-recipes.ts';

const PAGE = 'docs/queues.md';
const MIGRATING = 'docs/migrating.md';
const HOURLY = { everyMs: 3_600_000 };

/** Compiles the functions of the page, and binds them to the client of a new cluster. */
async function loadRecipes(t: ExecutionContext) {
  const bind = await compileRecipes(t, PAGE);
  const client = (await startInProcessCluster(t, 1)).client();
  return { client, recipes: { ...bind(client), ...(await importTracing()) } };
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

test('the recipe for tracing links each delivery to its publish, and changes no outcome', async (t) => {
  const exporter = new sdk.InMemorySpanExporter();
  new sdk.NodeTracerProvider({
    spanProcessors: [new sdk.SimpleSpanProcessor(exporter)],
  }).register();
  const findSpans = (name: string) => exporter.getFinishedSpans().filter((it) => it.name === name);
  const tracer = trace.getTracer('test');
  const { client, recipes } = await loadRecipes(t);
  const queue = client.queue('emails');
  await queue.configure({ backoffMs: 0, keepCompleted: { count: 10 } });
  const handle = async ({ attempt, value }: Job) => {
    await client.get('template');
    tracer.startSpan('smtp').end();
    if (attempt === 1 && Object(value).to) throw new Error('no such mailbox');
    return value;
  };
  tracer.startActiveSpan('startup', () =>
    queue.work((job) => recipes.runTraced(queue, job, handle), { onError: () => {} }),
  );

  const { id } = await recipes.publishTraced(queue, { to: 'ada' }, { priority: 3 });
  t.like(await queue.result(id), { to: 'ada' });
  t.like(await queue.get(id), { priority: 3 });
  const [[send], runs] = [findSpans('send emails'), findSpans('process emails')];
  t.like(send, { kind: SpanKind.PRODUCER });
  const { traceId, spanId } = send?.spanContext() ?? {};
  const run = {
    kind: SpanKind.CONSUMER,
    parentSpanContext: { traceId, spanId },
    attributes: { 'messaging.message.id': `${id}` },
  };
  t.like(runs, [
    { ...run, status: { code: SpanStatusCode.ERROR }, events: [{ name: 'exception' }] },
    { ...run, status: { code: SpanStatusCode.UNSET } },
  ]);
  t.deepEqual(
    findSpans('smtp').map((it) => it.parentSpanContext?.spanId),
    runs.map((it) => it.spanContext().spanId),
  );

  exporter.reset();
  for (const value of ['text', null, [1], new Date(0)])
    t.deepEqual(await queue.result((await recipes.publishTraced(queue, value)).id), value);
  for (const value of [{}, { traceContext: 7 }])
    t.deepEqual(await queue.result((await queue.publish(value)).id), value);
  t.deepEqual(
    findSpans('process emails').map((it) => it.parentSpanContext),
    Array(6).fill(undefined),
    'a job without a context starts its own trace',
  );

  exporter.reset();
  const endings: Record<string, (job: Job) => unknown> = {
    fail: (job) => job.fail('invalid address'),
    retry: (job) => job.retry(),
    hang: () => new Promise(() => {}),
    ack: (job) => job.ack(),
  };
  const doomed = client.queue<string>('doomed');
  doomed.work((job) => recipes.runTraced(doomed, job, endings[job.value]), {
    timeoutMs: 2000,
    onError: () => {},
  });
  for (const ending of Object.keys(endings)) await doomed.publish(ending, { maxAttempts: 1 });
  await untilCounts(doomed, { dead: 3, acknowledged: 1 });
  await eventually(() => findSpans('process doomed').length === 4);
  const { ERROR, UNSET } = SpanStatusCode;
  t.deepEqual(
    findSpans('process doomed').map(({ status }) => status.code),
    [ERROR, ERROR, ERROR, UNSET],
  );
});

test('the replacement for events reports a job without a stored result as completed', async (t) => {
  const emails = (await startInProcessCluster(t, 1)).client().queue('emails');
  await emails.configure({ maxAttempts: 1, keepCompleted: {} });
  const blocks = findCodeBlocks(MIGRATING, readFileSync(MIGRATING, 'utf8'));
  const printed = blocks.find(({ code }) => code.includes("'active'"))?.code ?? '';
  const program = printed.replace('job.ack()', 'job.ack({ result: () => {} })');
  const events: string[] = [];
  const send = (value: unknown) => value === 'bounces' && Promise.reject(new Error('bounced'));
  const log = (event: string) => events.push(event);
  new Function('emails', 'send', 'console', program)(emails, send, { log });
  await emails.publish('arrives');
  await eventually(() => events.includes('completed'));
  await emails.publish('bounces');
  await untilCounts(emails, { dead: 1 });
  t.deepEqual(events, ['active', 'error', 'completed', 'active', 'failed']);
});

test('the recipes for schedules list them in any state, and run one without moving its tick', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  const queue = client.queue('reports');
  await queue.publish('sales', { key: 'hourly', repeat: HOURLY, maxAttempts: 2, group: 'g' });
  await queue.publish('plain', { key: 'plain', delayMs: 3_600_000 });
  const next = Number((await queue.get({ key: 'hourly' }))?.readyAt);
  await t.throwsAsync(recipes.runNow(queue, 'plain'), { message: /no schedule plain/ });
  await recipes.runNow(queue, 'hourly');
  await recipes.runNow(queue, 'hourly');
  const runs: unknown[] = [];
  const worker = queue.work((job) =>
    runs.push([job.value, job.maxAttempts, job.group, job.tickAt]),
  );
  await queue.idle();
  await worker.close();
  t.deepEqual(runs, [['sales', 2, 'g', undefined]]);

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

test('the recipe for saving progress stores a result', async (t) => {
  const { client, recipes } = await loadRecipes(t);
  const queue = client.queue('orders');
  await queue.configure({ keepCompleted: {} });
  queue.work((job) => recipes.runSteps(job, { invoice: () => {} }, () => 'sent'));
  t.is(await queue.result((await queue.publish(1)).id), 'sent');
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
  const printed = findCodeBlocks(MIGRATING, readFileSync(MIGRATING, 'utf8'))[0]?.code ?? '';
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
