/**
 * Tests of code that uses a queue, on a real node and without sleeping. Other test runners work too.
 *
 *     node --test examples/queue-tests.mjs
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testCluster } from 'raftmq/testing';

const HOUR = 3_600_000;

async function setUp(t, handler = () => {}) {
  const cluster = await testCluster({ size: 1 });
  t.after(() => cluster.close());
  const queue = cluster.client.queue('emails');
  const sent = [];
  const errors = [];
  queue.work(
    async (job) => {
      await handler(job);
      sent.push(job.value);
    },
    { onError: (error) => errors.push(error.message) },
  );
  return { cluster, queue, sent, errors };
}

test('a job runs', async (t) => {
  const { queue, sent } = await setUp(t);
  await queue.publish('welcome');
  await queue.idle({ timeoutMs: 10_000 });
  assert.deepEqual(sent, ['welcome']);
});

test('a failed job is retried after its backoff', async (t) => {
  const { cluster, queue, sent, errors } = await setUp(t, ({ attempt }) => {
    if (attempt === 1) throw new Error('the mail server is down');
  });
  await queue.configure({ backoffMs: HOUR });
  await queue.publish('welcome');
  await queue.idle({ retries: false }); // Waits only until the first attempt has failed.
  assert.deepEqual(sent, []);
  await cluster.advance(HOUR);
  await queue.idle();
  assert.deepEqual(sent, ['welcome']);
  assert.deepEqual(errors, ['the mail server is down']);
});

test('a delayed job waits for its time', async (t) => {
  const { cluster, queue, sent } = await setUp(t);
  await queue.publish('reminder', { delayMs: 24 * HOUR });
  await cluster.advance(23 * HOUR);
  await queue.idle();
  assert.deepEqual(sent, []);
  await cluster.advance(HOUR);
  await queue.idle();
  assert.deepEqual(sent, ['reminder']);
});

test('a repeating job runs at each tick until it is removed', async (t) => {
  const { cluster, queue, sent } = await setUp(t);
  await queue.publish('digest', { key: 'digest/ada', repeat: { everyMs: 24 * HOUR } });
  for (let day = 1; day <= 3; day++) {
    if (day === 3) await queue.remove({ key: 'digest/ada' });
    await cluster.advance(24 * HOUR);
    await queue.idle();
  }
  assert.deepEqual(sent, ['digest', 'digest']);
});
