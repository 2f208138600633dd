import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, range } from './queue-fixture.ts';

const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];
const settings = { 'raft.election': [500, 1000] };

test.serial('advance ticks the repeating jobs of any client in the process', async (t) => {
  await using cluster = await testCluster({ size: 1, settings });
  await using client = connect({ endpoints: cluster.endpoints });
  const [queue, seen] = [client.queue<string>('q'), [] as string[]];
  const onError = (error: Error) => t.fail(error.message);
  queue.work(({ value }) => seen.push(value), { onError });
  // This time of day is far from the present, so no tick passes in real time.
  const cron = `0 ${(new Date().getUTCHours() + 12) % 24} * * *`;
  void queue.publish('cron', { key: 'cron', repeat: { cron } });
  void queue.publish('every', { key: 'every', repeat: { everyMs: DAY_MS } });
  for (const days of [1, 1, 30, 1]) {
    await cluster.advance(days * DAY_MS);
    await queue.idle();
    t.deepEqual(seen.splice(0).sort(), ['cron', 'every']);
  }
  await cluster.advance(HOUR_MS);
  await queue.idle();
  t.deepEqual(seen, []);
  const { publishedAt = 0 } =
    (await queue.get((await queue.publish('', { delayMs: DAY_MS })).id)) ?? {};
  t.is(Math.round((publishedAt - Date.now()) / HOUR_MS), 33 * 24 + 1);
});

test.serial('advance takes a job from a worker that holds it beyond its TTL', async (t) => {
  await using cluster = await testCluster({ size: 1, settings });
  const [queue, gate, signals] = [cluster.client.queue('q'), createGate(), [] as AbortSignal[]];
  const options = { concurrency: 2, onError: () => {} };
  queue.work(({ signal }) => signals.push(signal) === 1 && gate.opened, options);
  await queue.publish(1);
  await eventually(() => signals.length > 0);
  await cluster.advance(HOUR_MS);
  await queue.idle();
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true, false],
  );
  gate.open();
});

test.serial(
  'a repeating job continues after a permanent failure, whose copy expires',
  async (t) => {
    await using cluster = await testCluster({ size: 1, settings });
    const queue = cluster.client.queue('q');
    await queue.configure({ keepDead: { ageMs: 2.5 * HOUR_MS } });
    let runs = 0;
    queue.work(() => runs++ === 0 && Promise.reject(new Error('down')), { onError: () => {} });
    const repeat = { everyMs: HOUR_MS };
    const { id } = await queue.publish(1, { key: 'k', repeat, maxAttempts: 1 });
    const deadCounts = [];
    for (const _ of range(4)) {
      await cluster.advance(HOUR_MS);
      await queue.idle();
      const letters = await collect(queue.deadLetters());
      deadCounts.push(letters.filter((letter) => letter.key === 'k' && letter.id !== id).length);
    }
    t.deepEqual([runs, deadCounts], [4, [1, 1, 1, 0]]);
    t.like(await queue.get({ key: 'k' }), { id, state: 'delayed', attempts: 0, repeat });
  },
);

test.serial(
  'idle waits for a backoff until advance ends it, unless it ignores retries',
  async (t) => {
    await using cluster = await testCluster({ size: 1, settings });
    const queue = cluster.client.queue('q');
    await queue.configure({ backoffMs: HOUR_MS });
    queue.work(({ attempt }) => attempt === 1 && Promise.reject(new Error('down')), {
      onError: () => {},
    });
    await queue.publish(1);
    await queue.idle({ retries: false });
    t.like(await queue.info(), { delayed: 1, retrying: 1 });
    await t.throwsAsync(queue.idle({ timeoutMs: 1000 }), { message: /1 job waiting for a retry/ });
    await t.throwsAsync(queue.idle({ retries: 0 as never }), { code: 'BAD_REQUEST' });
    await Promise.all([queue.idle(), cluster.advance(HOUR_MS)]);
    t.like(await queue.info(), { delayed: 0, acknowledged: 1 });
  },
);
