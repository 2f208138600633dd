/** A producer that gives its jobs keys, and starts many publishes before it awaits them. */
import assert from 'node:assert/strict';
import { connect, type Queue } from 'raftmq';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, times } from './support.ts';

const data = createDirectory();
let node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });

/** Runs the jobs of a queue, and returns their values in the order of delivery. */
async function drain(queue: Queue): Promise<unknown[]> {
  const values: unknown[] = [];
  const worker = queue.work(({ value }) => values.push(value), { ttlMs: LIMIT_MS, prefetch: 50 });
  await queue.idle();
  await worker.close();
  return values;
}

await check('a burst adds the first job of each key, and all jobs without a key', async () => {
  const queue = client.queue('pages');
  const keys = ['a', undefined, 'b', 'a', undefined, 'b', 'c'];
  const results = await Promise.all(keys.map((key, i) => queue.publish(i, key ? { key } : {})));
  const ids = results.map(({ id }) => id);
  assert.deepEqual(
    results.map(({ id, added }) => (added ? 'added' : ids.indexOf(id))),
    ['added', 'added', 'added', 0, 'added', 2, 'added'],
  );
  assert.deepEqual(await drain(queue), [0, 1, 2, 4, 6]);
});

await check('publish, replace, get and remove of a key take effect in their order', async () => {
  const queue = client.queue('index');
  const key = 'page/7';
  const [, , , replaced, , removed] = await Promise.all([
    queue.publish('first', { key }),
    queue.publish('other', { key: 'page/8' }),
    queue.publish('second', { key, replace: true }),
    queue.get({ key }),
    queue.remove({ key }),
    queue.get({ key }),
    queue.publish('third', { key }),
    queue.publish('ignored', { key }),
  ]);
  assert.deepEqual([replaced?.value, removed], ['second', undefined]);
  assert.deepEqual(await drain(queue), ['other', 'third']);
});

await check('a job with a key gets a lower ID than a later job of another priority', async () => {
  const queue = client.queue('mixed');
  await queue.info(); // The client learns the cluster version.
  const options = [{ key: 'a' }, { key: 'b', priority: 3 }, {}];
  const results = await Promise.all(options.map((it, i) => queue.publish(i, it)));
  const ids = results.map(({ id }) => id);
  assert.deepEqual(
    ids,
    ids.toSorted((a, b) => a - b),
  );
});

await check('a full queue rejects only the new jobs that do not fit', async () => {
  const queue = client.queue('uploads');
  await queue.configure({ maxBytes: 2500 });
  const calls = ['a', 'b', 'c', 'a', 'b'].map((key) => queue.publish(key.repeat(1000), { key }));
  calls.push(queue.publish('small', { key: 'c' }));
  const outcomes = calls.map((call) => call.then(({ added }) => added).catch(({ code }) => code));
  assert.deepEqual(await Promise.all(outcomes), [true, true, 'QUEUE_FULL', false, false, true]);
  assert.equal((await queue.info())?.ready, 3);
});

await check('a transaction that fails neither takes nor frees a key', async () => {
  const queue = client.queue('orders');
  await Promise.all(times(100, (i) => queue.publish(i, { key: `order/${i}` })));
  await client.put('total', 'not a number');
  const then = [
    { op: 'queue.remove', queue: 'orders', key: 'order/1' },
    { op: 'queue.publish', queue: 'orders', values: [100], key: 'order/100' },
    { op: 'increment', key: 'total' },
  ] as const;
  await assert.rejects(client.txn({ then }), { code: 'BAD_REQUEST' });
  assert.equal((await queue.publish(1, { key: 'order/1' })).added, false);
  assert.equal((await queue.publish(100, { key: 'order/100' })).added, true);
});

await check('short and long keys are free after a purge, and taken after a restart', async () => {
  const queue = client.queue('crawl');
  const toKey = (i: number): string => `${i}`.padStart(i % 50 < 45 ? 8 : 1024, '/');
  const countAdded = async (): Promise<number> => {
    const results = await Promise.all(times(300, (i) => queue.publish(i, { key: toKey(i) })));
    return results.filter(({ added }) => added).length;
  };
  assert.equal(await countAdded(), 300);
  await queue.purge();
  assert.equal(await countAdded(), 300);
  await node.stop();
  node = await startNode({ data });
  assert.equal(await countAdded(), 0);
  assert.equal((await queue.get({ key: toKey(149) }))?.value, 149);
  assert.deepEqual(await drain(queue), times(300, Number));
});

await client.close();
await node.stop();
