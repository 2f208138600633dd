/** A service with queues that have no limits on rate or concurrency, and keep no results. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Queue } from 'raftmq';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, times, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });
const quiet = { ttlMs: LIMIT_MS, onError: () => {} };

/** Resolves with the attempt and delivery of a job whose handler runs until it is aborted. */
function startLongJob(queue: Queue): Promise<unknown> {
  return new Promise((resolve) => {
    queue.work(async ({ attempt, delivery, signal }) => {
      resolve([attempt, delivery]);
      await once(signal, 'abort');
      throw signal.reason;
    }, quiet);
  });
}

await check('jobs run by priority and order, and a taken key adds none', async () => {
  const queue = client.queue('emails');
  const { id } = await queue.publish('welcome', { key: 'ada' });
  assert.deepEqual(await queue.publish('again', { key: 'ada' }), { id, added: false });
  await Promise.all([queue.publish('digest'), queue.publish('reset', { priority: 9 })]);
  const seen: unknown[] = [];
  const worker = queue.work(({ value }) => seen.push(value), quiet);
  await queue.idle();
  await worker.close();
  assert.deepEqual(seen, ['reset', 'welcome', 'digest']);
  assert.equal(await queue.get(id), undefined);
  assert.equal((await queue.publish('again', { key: 'ada' })).added, true);
});

await check('a job is acknowledged and deleted whatever its handler returns', async () => {
  const circular: Record<string, unknown> = {};
  circular['self'] = circular;
  const results = [undefined, circular, () => {}, Buffer.alloc(2 ** 21)];
  const queue = client.queue<number>('results');
  await Promise.all(results.map((_, i) => queue.publish(i)));
  const errors: unknown[] = [];
  const worker = queue.work(({ value }) => results[value], { onError: (it) => errors.push(it) });
  await queue.idle();
  await worker.close();
  assert.deepEqual(errors, []);
  assert.equal((await queue.info())?.acknowledged, results.length);
  assert.equal((await queue.info())?.bytes, 0);
});

await check('a failing job uses its attempts, and runs again after retryDead', async () => {
  const queue = client.queue('invoices');
  await queue.configure({ maxAttempts: 2, backoffMs: 10 });
  const { id } = await queue.publish(7);
  const attempts: number[] = [];
  const worker = queue.work(({ attempt }) => {
    if (attempts.push(attempt) <= 2) throw new Error('the printer is down');
  }, quiet);
  await until(async () => (await queue.get(id))?.state === 'dead');
  assert.match((await queue.get(id))?.reason ?? '', /^the printer is down/);
  assert.deepEqual(await queue.retryDead(), { retried: 1 });
  await queue.idle();
  await worker.close();
  assert.deepEqual(attempts, [1, 2, 1]);
});

await check('a pipeline through a full queue delivers each job once', async () => {
  const [pages, images] = [client.queue<number>('pages'), client.queue<number>('images')];
  await pages.configure({ maxAttempts: 1, redeliver: true });
  await images.configure({ maxBytes: 4 });
  await Promise.all(times(6, (i) => pages.publish(i)));
  let runs = 0;
  const producer = pages.work(({ value }) => images.publish(value).finally(() => runs++), quiet);
  await until(() => runs > 4);
  const seen: number[] = [];
  const consumer = images.work(({ value }) => seen.push(value), quiet);
  await until(() => seen.length >= 6);
  await Promise.all([producer.close(), consumer.close()]);
  assert.deepEqual(seen.sort(), times(6, Number));
});

await check('idle workers of many queues get jobs after one of them has closed', async () => {
  const queues = times(10, (i) => client.queue(`tenant-${i}`));
  let runs = 0;
  const workers = queues.map((queue) => queue.work(() => runs++, quiet));
  await Promise.all(queues.map((queue) => queue.publish(1)));
  await until(() => runs === 10);
  await workers[0]?.close();
  await Promise.all(queues.map((queue) => queue.publish(2)));
  await until(() => runs === 19);
  await Promise.all(workers.map((worker) => worker.close()));
  assert.equal((await queues[0]?.info())?.ready, 1);
});

await check('deployments during a long job use none of its attempts', async () => {
  await client.queue('exports').publish('all', { maxAttempts: 2 });
  for (const delivery of [1, 2, 3]) {
    const replica = connect({ data, timeoutMs: LIMIT_MS });
    assert.deepEqual(await startLongJob(replica.queue('exports')), [1, delivery]);
    await replica.close();
  }
});

await check('stop aborts a running job, also as the listener of a signal', async () => {
  await client.queue('videos').publish('long');
  await client.close();
  await startLongJob(node.client.queue('videos'));
  await Reflect.apply(node.stop, node, ['SIGTERM', 15]);
  await node.closed;
});
