import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { until } from '../../support/wait.ts';
import { collect, outcomeOf, range, untilCounts } from './queue-fixture.ts';
import { checkBacklogDrains } from './space-drain.ts';

const PATIENT = { timeoutMs: 60_000 };

test.serial('10,000 waits survive the loss of each node in turn', async (t) => {
  await using cluster = await testCluster({ size: 3 });
  const queue = cluster.client.queue<number>('q');
  await queue.configure({ keepCompleted: {} });
  const jobs = await Promise.all(range(10_000).map((i) => queue.publish(i, PATIENT)));
  const results = Promise.all(jobs.map(({ id }) => queue.result(id)));
  for (const id of [1, 2, 3]) {
    await queue.info(PATIENT);
    if (id === 3) queue.work(({ value }) => value, { concurrency: 100, onError() {} });
    await cluster.stop(id);
    await queue.info(PATIENT);
    await cluster.start(id);
  }
  t.deepEqual(await results, range(10_000));
});

test.serial(
  'waiting callers leave room for other requests, and end with their client',
  async (t) => {
    await using cluster = await testCluster({
      size: 1,
      settings: { 'client.pendingRequests': 50 },
    });
    const queue = cluster.client.queue('q');
    await queue.configure({ keepCompleted: {} });
    const [{ id }, never] = [await queue.publish(1), await queue.publish(2, { delayMs: 600_000 })];
    const waits = range(200).map(() => queue.result(never.id).catch(({ code }) => code));
    queue.work(() => 'done');
    t.is(await queue.result(id), 'done');
    await cluster.client.close();
    t.deepEqual(new Set(await Promise.all(waits)), new Set(['CLOSED']));
  },
);

test.serial(
  'each run of a repeating job leaves a record with its duration, which expires',
  async (t) => {
    await using cluster = await testCluster({ size: 1 });
    const queue = cluster.client.queue('q');
    await queue.configure({ keepCompleted: { ageMs: 600_000 } });
    await queue.publish('tick', { key: 'k', repeat: { everyMs: 100 } });
    const worker = queue.work(({ tickAt }) => sleep(40, tickAt));
    await until(
      'three runs',
      () => queue.info(),
      ({ completed }) => completed >= 3,
    );
    await worker.close();
    const runs = await collect(queue.list({ state: 'completed' }));
    t.is(runs.length, (await queue.info()).acknowledged);
    for (const run of runs) {
      t.like(run, { key: 'k', value: 'tick', result: Number(run.tickAt) });
      t.true(Number(run.completedAt) - Number(run.startedAt) >= 30);
    }
    await queue.configure({ keepCompleted: { ageMs: 500 } });
    await untilCounts(queue, { completed: 0 });
  },
);

for (const [limit, settings, maxBytes] of [
  ['the quota', { 'db.quotaBytes': 50_000 }, 1 << 20],
  ['maxBytes', {}, 50_000],
] as const) {
  test.serial(`completed jobs make room for new ones at ${limit}`, async (t) => {
    await using cluster = await testCluster({ size: 1, settings });
    const queue = cluster.client.queue<string>('q');
    await queue.configure({ keepCompleted: {}, maxBytes });
    queue.work(({ value }) => value);
    for (const value of range(100).map((i) => `${i}`.padEnd(1000)))
      t.is(await queue.result((await queue.publish(value)).id), value);
    const { completed } = await queue.info();
    t.true(completed > 0 && completed < 25);
    await queue.pause();
    await t.notThrowsAsync(queue.publish('x'.repeat(44_000), PATIENT));
  });
}

test.serial('old results make room for those of a backlog at the quota', async (t) => {
  await using cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': 50_000 } });
  const queue = cluster.client.queue('q');
  await queue.configure({ keepCompleted: {} });
  const jobs = await Promise.all(range(30).map((i) => queue.publish(i)));
  const outcomes = Promise.all(jobs.map(({ id }) => outcomeOf(queue.result(id, PATIENT))));
  await queue.info();
  queue.work(() => 'x'.repeat(4000), { concurrency: 2 });
  t.deepEqual(new Set(await outcomes), new Set(['ok']));
});

test.serial('a write that would not fit without the history removes none of it', async (t) => {
  await using cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': 50_000 } });
  const queue = cluster.client.queue('q');
  await queue.configure({ keepCompleted: {} });
  queue.work(() => 'done');
  await queue.result((await queue.publish(1)).id);
  await cluster.client.put('first', 'x'.repeat(30_000));
  await t.throwsAsync(cluster.client.put('second', 'x'.repeat(30_000)), { code: 'NO_SPACE' });
  t.like(await queue.info(), { completed: 1 });
});

test.serial('an acknowledgement at the quota keeps no record, also with steps', async (t) => {
  await using cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': 20_000 } });
  const { client } = cluster;
  const queue = client.queue<string>('q');
  await queue.configure({ keepCompleted: {} });
  const jobs = [await queue.publish('plain'), await queue.publish('x'.repeat(500))];
  for (let i = 0; (await outcomeOf(client.put(`ballast/${i}`, 'x'.repeat(200)))) === 'ok';) i += 1;
  const waits = jobs.map(({ id }) =>
    t.throwsAsync(queue.result(id), { code: 'NO_RESULT', message: /has completed.*no space/ }),
  );
  await queue.info();
  const errors: unknown[] = [];
  const worker = queue.work(
    ({ value, delivery, ack }) => {
      t.is(delivery, 1);
      const then =
        value === 'plain' ? [] : [{ op: 'put', key: 'step', value: 'x'.repeat(400) } as const];
      return ack({ result: 'x'.repeat(5000), then });
    },
    { onError: (_, job) => errors.push(job?.id) },
  );
  await Promise.all(waits);
  await worker.close();
  t.like(await queue.info(), { acknowledged: 2, completed: 0 });
  t.like(await client.get('step'), { found: true });
  t.deepEqual(
    errors,
    jobs.map(({ id }) => id),
  );
});

test.serial('a backlog at the quota drains, although its queue keeps completed jobs', async (t) => {
  await using cluster = await testCluster({ size: 1, settings: { 'db.quotaBytes': 50_000 } });
  await cluster.client.queue('backlog').configure({ keepCompleted: {} });
  await checkBacklogDrains(t, cluster.client, 2000);
});

test.serial('a wait continues after its node has defragmented its database', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  const queue = cluster.client.queue('q');
  await queue.configure({ keepCompleted: {} });
  const result = queue.result((await queue.publish(1)).id, { timeoutMs: 30_000 });
  await queue.info();
  await cluster.client.request('defrag', {}, PATIENT);
  queue.work(() => 'done');
  t.is(await result, 'done');
});

test.serial('a low requestBytesMax costs only the result that exceeds it', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  const queue = cluster.client.queue<number>('q');
  await queue.configure({ keepCompleted: {} });
  const jobs = await Promise.all(range(100).map((i) => queue.publish(i === 50 ? 5000 : 100)));
  const endpoints = (await cluster.client.members()).members.map(({ client }) => client);
  await using small = connect({ endpoints, requestBytesMax: 4096 });
  small
    .queue<number>('q')
    .work(({ value }) => 'x'.repeat(value), { concurrency: 100, onError() {} });
  t.deepEqual(
    await Promise.all(jobs.map(({ id }) => outcomeOf(queue.result(id, PATIENT)))),
    range(100).map((i) => (i === 50 ? 'NO_RESULT rejected' : 'ok')),
  );
  t.like(await queue.get(Number(jobs[50]?.id)), { deliveries: 1 });
});
