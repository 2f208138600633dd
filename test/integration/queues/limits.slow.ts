import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { Dealer } from 'zeromq';
import type { Client } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { openSocket, park } from './plain-socket.ts';
import { range, untilCounts } from './queue-fixture.ts';

const HOUR_MS = 3_600_000;

/** One cluster for all tests, which are serial because one counts its log entries. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 3);
  client = cluster.client();
});

test.serial('closing a worker does not harm the jobs that wait for a rate limit', async (t) => {
  const texts = client.queue('texts');
  await texts.configure({ rateLimit: { count: 2, periodMs: HOUR_MS } });
  await Promise.all(range(60).map((n) => texts.publish(n, { maxAttempts: 1 })));
  const sent: unknown[] = [];
  const start = () =>
    texts.work(({ value }) => void sent.push(value), { concurrency: 20, prefetch: 20 });
  const worker = start();
  await untilCounts(texts, { acknowledged: 2 });
  await worker.close({ waitMs: 10_000 });
  t.like(await texts.info(), { ready: 58, running: 0, dead: 0, limitedBy: 'rateLimit' });
  await using _next = start();
  t.false('rateLimit' in (await texts.configure({ rateLimit: null })));
  await texts.idle();
  t.deepEqual(sent, range(60));
});

test.serial('plain sockets on all nodes wait for maxRunning without writes', async (t) => {
  const queue = client.queue('plain');
  await queue.configure({ maxRunning: 1 });
  await Promise.all(range(4).map((n) => queue.publish(n)));
  const grant = async () => (await client.grantLease(HOUR_MS)).lease;
  await client.request('queue.take', { queue: 'plain', lease: await grant() });
  const sockets = cluster.config.nodes.map((node) => openSocket(t, Dealer, node.client));
  for (const socket of sockets) await park(socket, 'plain', [await grant()]);
  const write = async () =>
    Number((await client.request('put', { key: 'mark', value: 0 }))['index']);
  const before = await write();
  await sleep(1000);
  const entries = (await write()) - before;
  t.true(entries <= 3, `${entries} entries are more than the put and clock entries`);
  t.like(await queue.info(), { running: 1, maxRunning: 1, limitedBy: 'maxRunning' });
  await queue.configure({ maxRunning: null });
  for (const socket of sockets) t.is(((await socket.receive())['jobs'] as unknown[]).length, 1);
});

test.serial('a wrong limit is rejected with its name, and changes nothing', async (t) => {
  const queue = client.queue('wrong');
  await queue.configure({ maxRunning: 2, rateLimit: { count: 1, periodMs: 5 } });
  const before = await queue.info();
  t.deepEqual(before.rateLimit, { count: 1, periodMs: 5 });
  for (const [settings, message] of [
    [{ maxRunning: 0 }, /maxRunning must be an integer from 1/],
    [{ maxRunning: '3' }, /maxRunning must be an integer from 1/],
    [{ rateLimit: 10 }, /rateLimit must be an object/],
    [{ rateLimit: {} }, /count must be an integer from 1/],
    [{ rateLimit: { count: 1 } }, /periodMs must be an integer from 1/],
    [{ rateLimit: { max: 1, duration: 1000 } }, /use rateLimit: { count, periodMs }/],
    [{ limiter: {} }, /use rateLimit/],
  ] as const) {
    await t.throwsAsync(queue.configure({ maxAttempts: 1, ...(settings as object) }), {
      code: 'BAD_REQUEST',
      message,
    });
  }
  t.deepEqual(await queue.info(), before);
});

test.serial('promote takes any number of IDs, and wakes a waiting worker', async (t) => {
  const queue = client.queue('later');
  await using _worker = queue.work(() => {}, { concurrency: 100 });
  const jobs = await Promise.all(range(251).map((n) => queue.publish(n, { delayMs: HOUR_MS })));
  t.deepEqual(await queue.promote(jobs.slice(1).map(({ id }) => id)), { promoted: 250 });
  await untilCounts(queue, { acknowledged: 250, delayed: 1 });
  for (const ids of [undefined, '1', [0]])
    await t.throwsAsync(queue.promote(ids as never), { code: 'BAD_REQUEST' });
  t.deepEqual(await queue.promote(Number(jobs[0]?.id)), { promoted: 1 });
});
