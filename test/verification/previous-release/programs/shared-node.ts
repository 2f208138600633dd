/** A service and a script that share a node, until the service is killed. */
import assert from 'node:assert/strict';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, startProcess, times, until } from './support.ts';

const SERVICE = `
  import { startNode } from 'raftmq/node';
  const settings = { 'client.valueBytes': 4096 };
  await (await startNode({ data: process.argv[1], shared: true, settings })).ready;
  console.log('ready');`;

const data = createDirectory();
const patient = { timeoutMs: LIMIT_MS };
const service = startProcess(['--input-type=module', '--eval', SERVICE, data]);
await check('the service starts', () => until(() => service.output === 'ready\n'));
const node = await startNode({ data, shared: true });
const { client } = node;

await check('writes, a lock, a watch and a worker continue after a takeover', async () => {
  const lock = await client.lock('report', { ttlMs: LIMIT_MS });
  const waiter = client.lock('report', { ttlMs: LIMIT_MS });
  await until(async () => (await client.prefix('locks/', patient)).entries.length === 2);
  const [sums, jobs]: [unknown[], unknown[]] = [[], []];
  const watch = client.watch({ prefix: 'visits' });
  watch.subscribe(({ value }) => sums.push(value));
  await watch.ready;
  client.queue('emails').work(({ value }) => jobs.push(value), { ttlMs: LIMIT_MS });

  const writes = times(5, () => client.increment('visits', 1, patient));
  service.process.kill('SIGKILL');
  await service.ended;
  await Promise.all([...writes, client.increment('visits', 1, patient)]);

  assert.equal(lock.state, 'holding');
  await lock.release();
  await (await waiter).release();
  await client.queue('emails').publish('welcome', patient);
  await until(() => sums.length >= 6 && jobs.length >= 1);
  assert.deepEqual([sums, jobs], [[1, 2, 3, 4, 5, 6], ['welcome']]);
});

await check('the script has inherited the settings of the service', async () => {
  await assert.rejects(client.put('large', Buffer.alloc(8192), patient), { code: 'TOO_LARGE' });
});

await node.stop();
