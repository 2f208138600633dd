import test from 'ava';
import type { Client, Job, PublishOptions, TxnOp } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, outcomeOf, range } from './queue-fixture.ts';

const HOUR_MS = 3_600_000;
const QUIET = { onError: () => {} };
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

test('a key is held while its job waits or runs, and is free afterwards', async (t) => {
  const [queue, gate] = [client.queue('held'), createGate()];
  const { id } = await queue.publish('first', { key: 'k' });
  t.deepEqual(await queue.publish('second', { key: 'k' }), { id, added: false });
  queue.work(() => gate.opened);
  await eventually(async () => (await queue.get({ key: 'k' }))?.state === 'running');
  t.deepEqual(await queue.publish('third', { key: 'k' }), { id, added: false });
  t.like(await queue.get({ key: 'k' }), { id, key: 'k', value: 'first' });
  gate.open();
  await queue.idle();
  t.is(await queue.get({ key: 'k' }), undefined);
  t.deepEqual(await queue.remove({ key: 'k' }), { removed: 0 });
  t.true((await queue.publish('fourth', { key: 'k' })).added);
});

test('a running job that is replaced runs once more, with the newest value', async (t) => {
  const [queue, gate, seen] = [client.queue('replaced'), createGate(), [] as unknown[]];
  await queue.publish('old', { key: 'k', delayMs: HOUR_MS });
  const { id } = await queue.publish('a', { key: 'k', replace: true });
  queue.work(({ value }) => seen.push(value) && gate.opened, { concurrency: 4 });
  await eventually(() => seen.length > 0);
  for (const value of ['b', 'c'])
    t.deepEqual(await queue.publish(value, { key: 'k', replace: true }), { id, added: false });
  t.deepEqual(seen, ['a']);
  gate.open();
  await queue.idle();
  t.deepEqual(seen, ['a', 'c']);
});

test('calls for one key take effect in order, whatever their priorities', async (t) => {
  const queue = client.queue('ordered');
  // The backlog keeps the publishes waiting while the other calls could be sent.
  const backlog = range(2500).map((n) => queue.publish(n, { priority: n % 3 }));
  const results = range(20).map((n) => {
    const key = `k${n % 5}`;
    void queue.publish('low', { key });
    void queue.publish(n, { key, replace: true, priority: 2 });
    void queue.publish('ignored', { key, priority: 1 });
    const found = queue.get({ key }).then((job) => job?.value);
    return Promise.all([found, queue.remove({ key }), queue.get({ key })]);
  });
  const expected = range(20).map((n) => [n, { removed: 1 }, undefined]);
  t.deepEqual(await Promise.all(results), expected);
  await Promise.all(backlog);
});

test('calls that are aborted or rejected do not block or reorder the others', async (t) => {
  const [queue, controller] = [client.queue('aborted'), new AbortController()];
  const [job, { signal }] = [{ key: 'k' }, controller];
  const calls = [
    queue.publish('first', job),
    queue.publish('x'.repeat(2 << 20), { ...job, replace: true }),
    queue.remove(job, { signal }),
    queue.publish('aborted', { ...job, replace: true, signal }),
    queue.get(job, { signal }),
  ].map(outcomeOf);
  const last = queue.get(job);
  controller.abort();
  const aborted = Array(3).fill('ABORTED rejected');
  t.deepEqual(await Promise.all(calls), ['ok', 'TOO_LARGE rejected', ...aborted]);
  t.like(await last, { value: 'first' });
});

const MISTAKES: readonly [object, RegExp][] = [
  [{ jobId: 'a' }, /unknown option jobId; use key/],
  [{ attempts: 3 }, /unknown option attempts; use maxAttempts/],
  [{ key: '' }, /key must be a string of 1 to/],
  [{ key: 7 }, /key must be .* found 7/],
  [{ key: 'k', unique: 'k' }, /either key or unique/],
  [{ replace: true }, /replace needs the key/],
  [{ maxAttempts: 0 }, /maxAttempts must be an integer from 1/],
  [{ at: 1_900_000_000 }, /1900000000 seems to be in seconds/],
  [{ at: new Date(Number.NaN) }, /Invalid Date/],
  [{ repeat: { everyMs: 5 } }, /repeat needs a key/],
  [{ key: 'k', repeat: '@daily' }, /repeat must be an object/],
  [{ key: 'k', repeat: {} }, /either cron or everyMs/],
  [{ key: 'k', repeat: { cron: '@daily', everyMs: 5 } }, /either cron or everyMs/],
  [{ key: 'k', repeat: { every: 5 } }, /repeat: unknown option every; did you mean everyMs/],
  [{ key: 'k', repeat: { pattern: '@daily' } }, /unknown option pattern; use cron/],
  [{ key: 'k', repeat: { cron: '@daily', tz: 'UTC' } }, /unknown option tz; use timeZone/],
  [{ key: 'k', repeat: { cron: '0 0 30 2 *' } }, /never matches/],
  [{ key: 'k', repeat: { cron: '@daily', timeZone: 'Mars' } }, /IANA time zone/],
  [{ key: 'k', repeat: { everyMs: 0 } }, /everyMs must be an integer from 1/],
  [{ key: 'k', repeat: { everyMs: 5, timeZone: 'UTC' } }, /only to cron/],
  [{ key: 'k', repeat: { everyMs: 5 }, delayMs: 5 }, /omit delayMs and at/],
];

test('a wrong option fails only its own publish or transaction', async (t) => {
  const queue = client.queue('mistakes');
  const checks = MISTAKES.flatMap(([options, message]) => {
    const then = [{ op: 'queue.publish', queue: 'mistakes', values: [1], ...options } as TxnOp];
    return [
      queue.publish('sound'),
      t.throwsAsync(queue.publish(1, options as PublishOptions), { code: 'BAD_REQUEST', message }),
      t.throwsAsync(client.txn({ then }), { code: 'BAD_REQUEST', message }),
    ];
  });
  await Promise.all(checks);
  t.is((await queue.info()).published, MISTAKES.length);
});

test('the other methods name a wrong argument', async (t) => {
  const queue = client.queue('arguments');
  const ids = [...range(150).map((n) => n + 1), '7'];
  const calls: [Promise<unknown>, RegExp][] = [
    [queue.remove(ids as never), /ids\[150\] must be an integer .* found "7"/],
    [queue.remove({ key: undefined } as never), /key must be a string/],
    [queue.remove({ id: 7 } as never), /unknown option id/],
    [queue.get({} as never), /key must be a string/],
    [queue.get('k' as never), /id must be an integer, .* pass { key }/],
    [queue.remove('k' as never), /pass { key }/],
    [queue.configure({ keepDead: 5 } as never), /keepDead must be an object/],
    [queue.configure({ keepDead: { age: 5 } } as never), /did you mean ageMs/],
    [queue.configure({ keepDead: { ageMs: -1 } }), /ageMs must be an integer/],
    [queue.configure({ keepDead: { count: 0.5 } }), /count must be an integer/],
    [queue.idle({ timeoutMs: 0 }), /timeoutMs must be an integer/],
  ];
  const code = 'BAD_REQUEST';
  await Promise.all(calls.map(([call, message]) => t.throwsAsync(call, { code, message })));
});

test('a time of zero or in the past means now', async (t) => {
  const queue = client.queue('past');
  for (const at of [0, new Date(1_900_000_000), Date.now() - HOUR_MS])
    await queue.publish(1, { at });
  t.is((await queue.info()).ready, 3);
});

test('the steps of an acknowledgement publish and remove by key', async (t) => {
  const [queue, next] = [client.queue('steps'), client.queue('steps/next')];
  await next.publish('timeout', { key: 'timeout', delayMs: HOUR_MS });
  const publish = { op: 'queue.publish', queue: next.name, values: [1] } as const;
  const at = new Date(Date.now() + HOUR_MS);
  const then: TxnOp[] = [
    { op: 'queue.remove', queue: next.name, key: 'timeout' },
    { ...publish, key: 'at', at, maxAttempts: 2 },
    { ...publish, key: 'every', repeat: { everyMs: 2 * HOUR_MS } },
  ];
  queue.work((job) => job.ack({ then }));
  await queue.publish(1);
  await queue.idle();
  const jobs = await collect(next.list({ state: 'delayed' }));
  t.is(jobs.length, 2);
  t.like(jobs, [{ key: 'at', maxAttempts: 2 }, { repeat: { everyMs: 2 * HOUR_MS } }]);
  t.true(Math.abs(Number(jobs[0]?.readyAt) - at.getTime()) < 2000);
  const ids = jobs.map(({ id }) => id);
  then.splice(0, then.length, { op: 'queue.remove', queue: next.name, ids });
  const { results } = await client.txn({ then });
  t.like(results, [{ removed: 2 }]);
});

test('a job has its own attempts, and its records show its times and worker', async (t) => {
  const [queue, startMs] = [client.queue('attempts'), Date.now() - 2000];
  await queue.configure({ backoffMs: 0, maxAttempts: 3 });
  await Promise.all([1, undefined, 4].map((maxAttempts) => queue.publish(1, { maxAttempts })));
  const running: unknown[] = [];
  const handler = async ({ id }: Job) => {
    const { worker, startedAt = 0 } = (await queue.get(id)) ?? {};
    running.push(worker?.endsWith(`:${process.pid}`) && startedAt >= startMs);
    throw new Error('failed');
  };
  queue.work(handler, QUIET);
  await queue.idle();
  t.deepEqual(running, Array(8).fill(true));
  const letters = await collect(queue.deadLetters());
  const attempts = letters.map(({ attempts, maxAttempts }) => `${attempts}/${maxAttempts}`);
  t.deepEqual(attempts, ['1/1', '3/3', '4/4']);
  for (const { publishedAt = 0, failedAt = 0 } of letters)
    t.true(startMs <= publishedAt && publishedAt <= failedAt && failedAt <= Date.now() + 2000);
});

test('a dead letter whose key was taken is superseded instead of retried', async (t) => {
  const queue = client.queue('superseded');
  const worker = queue.work((job) => job.fail('no'), QUIET);
  for (const key of ['a', 'b']) await queue.publish('old', { key });
  await queue.idle();
  await worker.close();
  await queue.publish('new', { key: 'a' });
  t.deepEqual(await queue.retryDead(), { retried: 1, superseded: 1 });
  t.like(await collect(queue.deadLetters()), [{ key: 'a', value: 'old' }]);
  t.like(await queue.get({ key: 'b' }), { state: 'ready', value: 'old' });
});

test('keepDead keeps the newest dead letters, until it is reset', async (t) => {
  const queue = client.queue('kept');
  const keepDead = { count: 2, ageMs: HOUR_MS };
  t.like(await queue.configure({ keepDead }), { keepDead });
  t.like(await queue.configure({ maxAttempts: 1 }), { keepDead });
  queue.work((job) => job.fail('no'), QUIET);
  const failJobs = async (values: number[]) => {
    for (const value of values) void queue.publish(value);
    await queue.idle();
    return (await collect(queue.deadLetters())).map(({ value }) => value);
  };
  t.deepEqual(await failJobs([1, 2, 3, 4]), [3, 4]);
  t.like(await queue.info(), { keepDead, dead: 2, suspects: 0, crashed: 0 });
  t.false('keepDead' in (await queue.configure({ keepDead: null })));
  t.deepEqual(await failJobs([5]), [3, 4, 5]);
  t.deepEqual((await queue.configure({ keepDead: { count: 0 } })).keepDead, { count: 0 });
  t.deepEqual(await failJobs([6]), []);
});

test('a publish and a step apply a new schedule at cluster version 10 too', async (t) => {
  const cluster = await testCluster({ size: 1, settings: { clusterVersion: 10 } });
  t.teardown(() => cluster.close());
  const { client } = cluster;
  const queue = client.queue('q');
  const every = (everyMs: number) => ({ key: 'k', repeat: { everyMs } });
  const { id } = await queue.publish(1, every(60_000));
  await queue.publish(2, every(70_000));
  t.like(await queue.get(id), { value: 2, ...every(70_000) });
  const then: TxnOp[] = [{ op: 'queue.publish', queue: 'q', values: [3], ...every(80_000) }];
  await client.txn({ then });
  await queue.publish(4, { ...every(90_000), replace: false });
  t.like(await queue.get(id), { value: 3, ...every(80_000) });
});
