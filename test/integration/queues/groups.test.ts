import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect, type Job, type PublishOptions } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, outcomeOf, range, untilCounts } from './queue-fixture.ts';

const QUIET = { onError() {} };

async function start(t: ExecutionContext, size = 1, settings = {}) {
  const cluster = await testCluster({ size, settings });
  t.teardown(() => cluster.close());
  return cluster;
}

test('publishes that are not awaited run in order for each group, through retries and priorities', async (t) => {
  const queue = (await start(t, 3)).client.queue<number>('q');
  await queue.configure({ backoffMs: 1 });
  const [done, running]: [number[][], Set<unknown>] = [range(5).map(() => []), new Set()];
  for (const prefetch of [0, 16]) {
    const handle = async ({ value, group, attempt }: Job<number>) => {
      if (running.has(group)) t.fail(`two jobs of ${group} ran at once`);
      running.add(group);
      await setImmediate();
      running.delete(group);
      if (value % 7 === 0 && attempt === 1) throw new Error('try again');
      done[value % 5]?.push(value);
    };
    queue.work(handle, { concurrency: 4, prefetch, ...QUIET });
  }
  const options = (i: number) => ({
    group: `é${i % 5}`,
    priority: i % 3,
    key: i % 2 ? `k${i}` : undefined,
  });
  await Promise.all(range(100).map((i) => queue.publish(i, options(i))));
  await untilCounts(queue, { acknowledged: 100, held: 0, bytes: 0 });
  t.deepEqual(
    done,
    range(5).map((group) => range(20).map((i) => 5 * i + group)),
  );
});

test('concurrent publishes with keys each report whether they added their job', async (t) => {
  const queue = (await start(t)).client.queue('q');
  const { id } = await queue.publish(0, { key: 'old' });
  const keys = ['new', 'old', undefined, 'new', 'other'];
  t.deepEqual(await Promise.all(keys.map((key) => queue.publish(1, { key }))), [
    { id: id + 1, added: true },
    { id, added: false },
    { id: id + 2, added: true },
    { id: id + 1, added: false },
    { id: id + 3, added: true },
  ]);
});

test('a held job is listed with its group, and idle waits for it', async (t) => {
  const queue = (await start(t)).client.queue('q');
  await queue.configure({ maxRunningPerGroup: 2 });
  const gate = createGate();
  queue.work(() => gate.opened, { concurrency: 10 });
  for (const value of range(3)) await queue.publish(value, { group: 'g' });
  await untilCounts(queue, { running: 2, ready: 1, held: 1 });
  t.like(await collect(queue.list({ group: 'g' })), [
    { value: 0, state: 'running', group: 'g', held: undefined },
    { value: 1, state: 'running' },
    { value: 2, state: 'ready', group: 'g', held: true },
  ]);
  const message = await eventually(async () => {
    const { message } = await t.throwsAsync<Error>(queue.idle({ timeoutMs: 100 }));
    return !message.includes('could not be read') && message;
  });
  t.regex(message, /wait for a turn in their groups/);
  gate.open();
  await queue.idle();
  t.like(await queue.info(), { acknowledged: 3 });
});

test('a wrong option fails only its own publish', async (t) => {
  const queue = (await start(t)).client.queue('q');
  const wrong = [
    { group: '' },
    { group: 7 },
    { group: 'x'.repeat(1025) },
    { group: '\ud83d' },
    { group: 'g', key: 'k', replace: true },
  ];
  const options = [{ group: 'g' }, ...wrong, { group: 'g' }] as PublishOptions[];
  const outcomes = await Promise.all(options.map((it) => outcomeOf(queue.publish(0, it))));
  t.deepEqual(outcomes, ['ok', ...wrong.map(() => 'BAD_REQUEST rejected'), 'ok']);
  t.like(await queue.info(), { ready: 2, held: 1 });
});

test('a dead letter waits for a full dead letter queue, and is forwarded when that drains', async (t) => {
  const { client } = await start(t, 3);
  const [queue, dead] = [client.queue('q'), client.queue<{ key: string }>('dead')];
  await dead.configure({ maxBytes: 200 });
  await queue.configure({ deadLetterQueue: 'dead', keepDead: { count: 0 } });
  queue.work((job) => job.fail('no'), QUIET);
  for (const i of range(4)) await queue.publish('x'.repeat(100), { key: `k${i}`, group: 'g' });
  await untilCounts(queue, { dead: 3, unforwarded: 3 });
  const keys: string[] = [];
  dead.work(({ value }) => void keys.push(value.key));
  await untilCounts(dead, { acknowledged: 4 });
  t.deepEqual(keys, ['k0', 'k1', 'k2', 'k3']);
  t.like(await queue.info(), { dead: 0, bytes: 0, unforwarded: undefined });
});

test.serial('notices never exceed the quota, and follow when data is deleted', async (t) => {
  captureOutput(t, /at the limit that the quota/);
  const { client } = await start(t, 1, { 'db.quotaBytes': 100_000 });
  const [queue, dead] = [client.queue('q'), client.queue('dead')];
  await queue.configure({ deadLetterQueue: 'dead' });
  for (const _ of range(10)) await queue.publish('x'.repeat(3000));
  for (let i = 0; (await outcomeOf(client.put(`ballast/${i}`, 'x'.repeat(2000)))) === 'ok';) i += 1;
  queue.work((job) => job.fail('no'), QUIET);
  await untilCounts(queue, { dead: 10, unforwarded: 10 });
  await client.deletePrefix('ballast/');
  await untilCounts(dead, { ready: 10 });
  t.like(await queue.info(), { dead: 10, unforwarded: undefined });
});

test.serial('a client lists, counts, retries and purges one group', async (t) => {
  const queue = (await start(t)).client.queue<number>('q');
  await Promise.all(range(250).map((i) => queue.publish(i, { group: `tenant ${i + 100}` })));
  const [group, other] = ['tenant 100', 'tenant 101'];
  await queue.publish(-1, { group, delayMs: 60_000 });
  const worker = queue.work((job) => job.fail('no'), { concurrency: 50, ...QUIET });
  await untilCounts(queue, { dead: 250 });
  await worker.close();
  t.is((await collect(queue.groups())).length, 250);
  const counts = { group, ready: 0, delayed: 1, running: 0, paused: false };
  t.deepEqual(await collect(queue.groups({ prefix: group })), [counts]);
  t.deepEqual(await queue.info({ group }), { ...counts, dead: 1 });
  t.like(await collect(queue.deadLetters({ group: other })), [{ value: 1 }, undefined]);
  t.deepEqual(await queue.retryDead({ group }), { retried: 1 });
  t.like(await collect(queue.list({ group })), [{ value: 0 }, { value: -1 }, undefined]);
  t.deepEqual(await queue.purge({ group }), { purged: 2 });
  t.like(await queue.info(), { ready: 0, delayed: 0, dead: 249 });
});

test('a group that is missing by mistake selects nothing', async (t) => {
  const { client } = await start(t);
  const queue = client.queue('q');
  await queue.publish(1, { group: 'a' });
  for (const group of [undefined, null, ''] as never[]) {
    const calls = [
      () => queue.purge({ group }),
      () => queue.retryDead({ group }),
      () => queue.info({ group } as { group: string }),
      () => collect(queue.deadLetters({ group })),
      () => client.request('queue.purge', { queue: 'q', group }),
      () => client.request('queue.purge', { queue: 'q', group: 'a', state: group }),
      () => client.request('queue.retry', { queue: 'q', group }),
    ];
    for (const call of calls) await t.throwsAsync(call, { code: 'BAD_REQUEST' });
  }
  await t.throwsAsync(queue.retryDead({} as never), { code: 'BAD_REQUEST' });
  t.like(await queue.info(), { ready: 1 });
});

test.serial(
  'two clients purge a large group at once, and a later job passes the purge',
  async (t) => {
    const cluster = await start(t);
    const [queue, group] = [cluster.client.queue<number>('q'), 'a'];
    const fill = () => Promise.all(range(3000).map((i) => queue.publish(i, { group })));
    const other = connect({ endpoints: cluster.endpoints });
    t.teardown(() => other.close());
    await fill();
    const results = await Promise.all([queue, other.queue('q')].map((it) => it.purge({ group })));
    t.deepEqual(results.map(({ purged }) => purged).sort(), [0, 3000]);
    await fill();
    const purging = queue.purge({ group });
    const { id } = await queue.publish(-1, { group });
    t.deepEqual(await purging, { purged: 3000 });
    t.like(await collect(queue.list({ group })), [{ id, held: undefined }, undefined]);
  },
);
