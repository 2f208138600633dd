import { once } from 'node:events';
import { hostname } from 'node:os';
import test, { type ExecutionContext } from 'ava';
import { Client, type Job } from '../../../lib/client/client.ts';
import type { FeatureRequests } from '../../../lib/client/features/leases/environment.ts';
import { Worker } from '../../../lib/client/features/queues/worker.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { createConfig } from '../../../streams/index.ts';
import { fileContext } from '../../support/file-context.ts';
import { InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, range, untilCounts } from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queues. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

async function fill(name: string, count: number, owner = client) {
  const queue = owner.queue<number>(name);
  await Promise.all(range(count).map((n) => queue.publish(n)));
  return queue;
}

/** Returns a cluster of one node, which has not started. */
async function createCluster(t: ExecutionContext): Promise<InProcessCluster> {
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  const nodes = [{ id: 1, peer, client, events }];
  const created = new InProcessCluster(createConfig({ data: temporaryDirectory(t), nodes }));
  t.teardown(() => created.close());
  return created;
}

test('a worker holds prefetch jobs beyond its concurrency, and starts them in order', async (t) => {
  const queue = await fill('order', 30);
  const [gate, started] = [createGate(), [] as number[]];
  const handler = ({ value }: Job<number>) => started.push(value) && gate.opened;
  await using _ = queue.work(handler, { concurrency: 2, prefetch: 5 });
  await eventually(() => started.length >= 2);
  t.like(await queue.info(), { ready: 23, running: 7 });
  t.is(started.length, 2);
  gate.open();
  await untilCounts(queue, { acknowledged: 30 });
  t.deepEqual(started, range(30));
});

test('a finished job is acknowledged while a later one runs, and close returns the rest', async (t) => {
  const queue = await fill('long', 6);
  const [gate, started] = [createGate(), [] as number[]];
  const worker = queue.work(({ value }) => started.push(value) > 2 && gate.opened, { prefetch: 9 });
  await untilCounts(queue, { acknowledged: 2, running: 4 });
  const closed = worker.close();
  await untilCounts(queue, { ready: 3, running: 1 });
  gate.open();
  await closed;
  t.deepEqual(started, [0, 1, 2]);
  const ready = await collect(queue.list({ state: 'ready' }));
  t.deepEqual(
    ready.map(({ value, attempts }) => `${value}/${attempts}`),
    ['3/0', '4/0', '5/0'],
  );
});

test('fast jobs that were prefetched together share one acknowledgement', async (t) => {
  const queue = await fill('shared', 30);
  const sizes: number[] = [];
  const request: FeatureRequests['request'] = (op, args, { signal } = {}) => {
    if (op === 'queue.ack') sizes.push((args['ids'] as number[]).length);
    return client.request(op, args, { signal });
  };
  const requests = {
    request,
    watch: client.watch.bind(client),
    grantLease: client.grantLease.bind(client),
    renewLease: client.renewLease.bind(client),
    revokeLease: client.revokeLease.bind(client),
  };
  // With this clock, the handlers take no time however busy the host is.
  const clock = { ...SYSTEM_PLATFORM.clock, now: () => 0 };
  const environment = { client: requests, clock, stalls: new StallReporter(SYSTEM_PLATFORM) };
  const spec = { queue: queue.name, concurrency: 1, prefetch: 9, ttlMs: 600_000, timeoutMs: null };
  await using _ = new Worker(environment, { ...spec, handler: () => {}, onError: null });
  await untilCounts(queue, { acknowledged: 30 });
  t.deepEqual(sizes, [10, 10, 10]);
});

test('a thousand prefetched jobs that throw at once are each retried', async (t) => {
  const queue = await fill('throwing', 1000);
  await queue.configure({ backoffMs: 3_600_000 });
  const fail = () => {
    throw 'no';
  };
  await using _ = queue.work(fail, { prefetch: 1000, onError: () => {} });
  t.like(await untilCounts(queue, { delayed: 1000 }), { running: 0 });
});

test('work rejects an invalid prefetch, and jobs has none', (t) => {
  const queue = client.queue('invalid');
  for (const prefetch of [-1, 1001, 0.5, '1' as never])
    t.throws(() => queue.work(() => {}, { prefetch }), {
      code: 'BAD_REQUEST',
      message: /prefetch/,
    });
  t.throws(() => queue.jobs({ prefetch: 1 } as never), { code: 'BAD_REQUEST' });
});

test('a job has its key, its limit of attempts and the time of its publish', async (t) => {
  const queue = client.queue('fields');
  await queue.configure({ maxAttempts: 4 });
  await client.request('queue.publish', { queue: 'fields', values: [1], key: 'k', maxAttempts: 2 });
  await queue.publish(2);
  const jobs: Job[] = [];
  await using _ = queue.work((job) => jobs.push(job), { prefetch: 1 });
  await untilCounts(queue, { acknowledged: 2 });
  t.like(jobs, [
    { key: 'k', maxAttempts: 2 },
    { key: undefined, maxAttempts: 4 },
  ]);
  for (const { publishedAt } of jobs) t.true(Math.abs(Number(publishedAt) - Date.now()) < 120_000);
});

test('prefetched jobs do not start after their lease is lost, and lose no attempt', async (t) => {
  const endpoints = [`${cluster.config.nodes[0]?.client}`];
  // The wall clock jumps, so the worker believes that its lease has run out.
  let jumpMs = 0;
  const clock = { ...SYSTEM_PLATFORM.clock, wall: () => Date.now() + jumpMs };
  await using owner = new Client({ endpoints }, { ...SYSTEM_PLATFORM, clock });
  const queue = await fill('lost', 3, owner);
  const runs: string[] = [];
  const handler = ({ value, attempt, signal }: Job<number>) => {
    jumpMs = 60_000;
    runs.push(`${value}/${attempt}${signal.aborted ? ' aborted' : ''}`);
  };
  await using _ = queue.work(handler, { prefetch: 2, onError: () => {} });
  await untilCounts(queue, { acknowledged: 3 });
  t.deepEqual(runs.sort(), ['0/1', '0/1', '1/1', '2/1']);
});

test('the first take of a worker that starts before its cluster carries its name', async (t) => {
  const fresh = await createCluster(t);
  const queue = fresh.client({ timeoutMs: 60_000 }).queue('q');
  const [jobs, published] = [queue.jobs(), queue.publish(1)];
  await Promise.all([fresh.boot(1), published]);
  const { value: job } = await jobs.next();
  t.like(await queue.get(Number(job?.id)), { worker: `${hostname()}:${process.pid}` });
  await job?.ack();
});

test('the jobs that a worker prefetches name its process', async (t) => {
  const endpoints = cluster.config.nodes.map((it) => it.client);
  await using owner = new Client({ endpoints }, { ...SYSTEM_PLATFORM, processName: 'host:1' });
  const queue = owner.queue('named');
  const worker = queue.work(({ signal }) => once(signal, 'abort'), { prefetch: 4, onError() {} });
  await owner.request('queue.publish', { queue: 'named', values: [1, 2, 3] });
  await untilCounts(queue, { running: 3 });
  t.like(await collect(queue.list({ state: 'running' })), [{ worker: 'host:1' }]);
  await worker.close({ waitMs: 0 });
});
