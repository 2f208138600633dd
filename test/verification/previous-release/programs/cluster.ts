/** Clients of three nodes, during a rolling restart and without a majority. */
import assert from 'node:assert/strict';
import { connect } from 'raftmq';
import { testCluster } from 'raftmq/testing';
import { check, LIMIT_MS, times, until } from './support.ts';

const cluster = await testCluster({ size: 3 });
const client = connect({ endpoints: [...cluster.endpoints], timeoutMs: LIMIT_MS });
const single = connect({ endpoints: cluster.endpoints.slice(0, 1), timeoutMs: LIMIT_MS });

await check('a rolling restart loses and repeats no write, change, job or lock', async () => {
  const lock = await client.lock('report', { ttlMs: LIMIT_MS });
  const waiter = single.lock('report', { ttlMs: LIMIT_MS });
  const [sums, jobs]: [unknown[], unknown[]] = [[], []];
  const watch = single.watch({ prefix: 'visits' });
  watch.subscribe(({ value }) => sums.push(value));
  await watch.ready;
  const worker = client.queue('emails').work(({ value }) => jobs.push(value), { ttlMs: LIMIT_MS });

  for (const id of [1, 2, 3]) {
    await Promise.all([
      ...times(5, () => client.increment('visits', 1)),
      single.queue('emails').publish(id),
      cluster.stop(id).then(() => cluster.start(id)),
    ]);
    await cluster.leader();
  }

  await until(() => sums.length >= 15 && jobs.length >= 3);
  await worker.close();
  assert.deepEqual(
    sums,
    times(15, (i) => i + 1),
  );
  assert.deepEqual(jobs, [1, 2, 3]);
  assert.equal(lock.state, 'holding');
  await lock.release();
  await (await waiter).release();
});

await check('the last node serves stale reads, and a mirror catches up afterwards', async () => {
  await single.put('settings/colour', 'blue');
  const settings = await single.mirror('settings/');
  const local = connect({ endpoints: cluster.endpoints.slice(0, 1), timeoutMs: LIMIT_MS });
  const readStale = async (): Promise<unknown> =>
    (await local.get('settings/colour', { read: 'stale' })).value;
  await until(async () => (await readStale()) === 'blue');
  await cluster.stop(2);
  await cluster.stop(3);
  await until(async () => (await local.status()).leader === null);
  assert.equal(await readStale(), 'blue');
  await local.close();

  await cluster.start(2);
  await client.put('settings/colour', 'green');
  await until(() => settings.get('settings/colour') === 'green');
});

await Promise.all([client.close(), single.close()]);
await cluster.close();
