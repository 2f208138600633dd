import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { testCluster } from '../../../lib/testing/index.ts';
import { until } from '../../support/wait.ts';
import { outcomeOf, untilCounts } from './queue-fixture.ts';

const A = { group: 'a' };

async function start(t: ExecutionContext, settings = {}) {
  const cluster = await testCluster({ size: 1, settings });
  t.teardown(() => cluster.close());
  return cluster;
}

test('a wrong option of pause or resume is rejected, and changes nothing', async (t) => {
  const { client } = await start(t);
  const [queue, paused] = [client.queue('q'), client.queue('paused')];
  await paused.pause();
  const groups = [undefined, null, '', 7].map((group) => ({ group }));
  const times = [null, -1, Number.NaN, '5', 2 ** 50].map((forMs) => ({ ...A, forMs }));
  for (const options of [...groups, ...times, { forMs: 5 }, { groups: ['a'] }, 'a']) {
    t.is(await outcomeOf(queue.pause(options as never)), 'BAD_REQUEST rejected', inspect(options));
    t.is(
      await outcomeOf(paused.resume(options as never)),
      'BAD_REQUEST rejected',
      inspect(options),
    );
  }
  t.is(await outcomeOf(queue.pause({ ...A, forMs: undefined as never })), 'BAD_REQUEST rejected');
  const nil = client.request('queue.pause', { queue: 'q', ...A, for: null });
  await t.throwsAsync(nil, { message: /would widen the request/ });
  await t.throwsAsync(queue.pause({ forMs: 5 }), { message: /only a group can be paused/ });
  t.deepEqual(
    (await client.queues()).map(({ name, paused }) => [name, paused]),
    [['paused', true]],
  );
});

test('info shows rateLimitPerGroup until null removes it, and a wrong one changes nothing', async (t) => {
  const queue = (await start(t)).client.queue('q');
  const rateLimitPerGroup = { count: 2, periodMs: 500 };
  t.like(await queue.configure({ rateLimitPerGroup }), { rateLimitPerGroup });
  for (const wrong of [{}, { count: 1 }, { count: 0, periodMs: 1 }, { max: 1, duration: 1 }, 5]) {
    const request = queue.configure({ maxAttempts: 9, rateLimitPerGroup: wrong as never });
    t.is(await outcomeOf(request), 'BAD_REQUEST rejected');
  }
  await t.throwsAsync(queue.configure({ rateLimitPerGroup: { max: 1 } as never }), {
    message: /use rateLimitPerGroup: { count, periodMs }/,
  });
  t.like(await queue.info(), { rateLimitPerGroup, maxAttempts: 5 });
  await queue.configure({ rateLimitPerGroup: null });
  t.false('rateLimitPerGroup' in (await queue.info()));
});

test('a pause stops the jobs of a group on a worker with prefetch, and idle waits for them', async (t) => {
  const queue = (await start(t)).client.queue<string>('q');
  await queue.configure({ maxRunningPerGroup: 5 });
  for (const value of ['a1', 'a2', 'b1']) await queue.publish(value, { group: value[0] });
  const [started, pausing] = [[] as string[], Promise.withResolvers<void>()];
  queue.work(({ value }) => (started.push(value) === 1 ? pausing.promise : null), { prefetch: 9 });
  await until('a job to start', async () => started.length, Boolean);
  await queue.pause(A);
  pausing.resolve();
  await untilCounts(queue, { acknowledged: 2, held: 1 });
  await t.throwsAsync(queue.idle({ timeoutMs: 100 }), { code: 'TIMEOUT' });
  await queue.resume(A);
  await queue.idle();
  t.deepEqual(started, ['a1', 'b1', 'a2']);
});

test('pauses and periods outlast a restart', async (t) => {
  const cluster = await start(t);
  const queue = cluster.client.queue('q');
  await queue.configure({ rateLimitPerGroup: { count: 1, periodMs: 120_000 } });
  await queue.pause(A);
  await queue.pause({ group: 'b', forMs: 60_000.5 });
  const worker = queue.work(() => {});
  await queue.publish(0, { group: 'c' });
  await queue.idle();
  await worker.close();
  await cluster.stop(1);
  await cluster.start(1);
  for (const group of ['a', 'b', 'c']) await queue.publish(1, { group });
  t.like(await queue.info(), { ready: 3, held: 3 });
  await cluster.advance(61_000);
  await untilCounts(queue, { held: 2 });
  await cluster.advance(61_000);
  await untilCounts(queue, { held: 1 });
});

test('at the quota, only a group that has a job can be paused', async (t) => {
  const { client } = await start(t, { 'db.quotaBytes': 1 << 20 });
  const queue = client.queue('q');
  await queue.publish(0, A);
  await queue.publish(0, { group: 'later', delayMs: 60_000 });
  for (const bytes of [100_000, 5000, 300, 10]) {
    const put = (i: number) => outcomeOf(client.put(`${bytes}/${i}`, Buffer.alloc(bytes)));
    for (let i = 0; (await put(i)) === 'ok'; i += 1);
  }
  t.is(await outcomeOf(queue.pause({ group: 'b'.repeat(500) })), 'NO_SPACE rejected');
  await queue.pause({ group: 'later' });
  await queue.pause({ ...A, forMs: 60_000 });
  t.like(await queue.info(), { held: 1 });
  await queue.resume(A);
  t.like(await queue.info(), { held: 0 });
});
