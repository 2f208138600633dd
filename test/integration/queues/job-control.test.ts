import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Client, Job, Queue, RaftmqError } from '../../../lib/client/client.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, outcomeOf, range, takeAll, untilCounts } from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queues. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
  await client.put('ready', true);
  await eventually(async () => (await client.status()).clusterVersion === NEWEST_VERSION);
});

const HOUR_MS = 3_600_000;

async function listValues(queue: Queue, state: 'ready' | 'delayed' | 'running' | 'dead') {
  return (await collect(queue.list({ state }))).map(({ value }) => value);
}

function recordErrors() {
  const errors: [error: RaftmqError, id: number | undefined][] = [];
  return {
    errors,
    onError: (error: Error, job?: Job) => errors.push([error as RaftmqError, job?.id]),
  };
}

test('jobs are listed and delivered by priority, and in order within one', async (t) => {
  const queue = client.queue<number>('priorities');
  await Promise.all(range(250).map((n) => queue.publish(n, { priority: n % 3 })));
  const expected = range(250).sort((a, b) => (b % 3) - (a % 3));
  t.deepEqual(await listValues(queue, 'ready'), expected);
  t.deepEqual(
    (await takeAll(client, queue.name)).map(({ value }) => value),
    expected,
  );
  t.is((await listValues(queue, 'running')).length, 250);
});

test('a unique key finds or replaces a waiting job, and is free once that job starts', async (t) => {
  const queue = client.queue('unique');
  const [first, ...others] = await Promise.all([
    queue.publish('a', { unique: 'k', delayMs: HOUR_MS }),
    queue.publish('b', { unique: 'k' }),
    queue.publish('c', { unique: 'k', replace: true, priority: 2 }),
  ]);
  const { id } = first;
  t.deepEqual(
    [first, ...others],
    [true, false, false].map((added) => ({ id, added })),
  );
  t.like(await queue.get(id), { id, state: 'ready', value: 'c', attempts: 0, priority: 2 });
  await takeAll(client, queue.name);
  t.true((await queue.publish('d', { unique: 'k' })).added);
});

test('a repeated once key of several jobs does not shift the IDs of its batch', async (t) => {
  const queue = client.queue('batch');
  await client.request('queue.publish', { queue: queue.name, values: [1, 2, 3], once: 'k' });
  const [, { id }] = await Promise.all([queue.publish(1, { once: 'k' }), queue.publish('own')]);
  t.is((await queue.get(id))?.value, 'own');
});

test('a job waits for its time, and a past time means now', async (t) => {
  const queue = client.queue('times');
  await queue.publish('later', { at: Date.now() + HOUR_MS });
  const at = new Date(Date.now() + 1500);
  await Promise.all([queue.publish('soon', { at }), queue.publish('past', { at: 0 })]);
  const runs: [unknown, boolean][] = [];
  await using _ = queue.work(({ value }) =>
    runs.push([value, value === 'past' || Date.now() >= +at]),
  );
  await untilCounts(queue, { acknowledged: 2, delayed: 1 });
  t.deepEqual(runs, [
    ['past', true],
    ['soon', true],
  ]);
});

test('a wrong option is rejected, and changes nothing', async (t) => {
  const queue = client.queue('mistakes');
  await queue.publish('kept');
  const publishes = [
    { priority: 10 },
    { priority: 1.5 },
    { at: '2030' },
    { at: new Date('x') },
    { at: 1, delayMs: 1 },
    { replace: true },
    { unique: '' },
    { delayMs: -1 },
  ];
  const calls = [
    ...publishes.map((options) => queue.publish(1, options as never)),
    ...[{ state: 'failed' }, { state: undefined }, 'dead'].map((it) => queue.purge(it as never)),
    queue.get('1' as never),
    queue.remove(undefined as never),
    collect(queue.list(undefined as never)),
    collect(queue.list({} as never)),
  ];
  t.deepEqual(
    await Promise.all(calls.map(outcomeOf)),
    calls.map(() => 'BAD_REQUEST rejected'),
  );
  t.deepEqual(await listValues(queue, 'ready'), ['kept']);
  t.throws(() => queue.work(() => {}, { onError: 1 as never }), {
    message: /onError must be a function/,
  });
  t.throws(() => Reflect.apply(client.queue, client, ['q', { maxAttempts: 1 }]), {
    message: /configure/,
  });
});

test('a removed job that is running is not acknowledged, which is no failure', async (t) => {
  const queue = client.queue('removed');
  const [gate, { errors, onError }] = [createGate(), recordErrors()];
  const { id } = await queue.publish('job');
  const worker = queue.work(() => gate.opened, { onError });
  await untilCounts(queue, { running: 1 });
  t.deepEqual(await queue.remove([id, id, id + 1e6]), { removed: 1 });
  gate.open();
  await worker.close();
  t.deepEqual([errors, (await queue.info()).acknowledged], [[], 0]);
  t.is(await queue.get(id), undefined);
});

test('a purge of one state takes several pages, and leaves the other states', async (t) => {
  const queue = client.queue('purged');
  await queue.publish('delayed', { delayMs: HOUR_MS });
  await Promise.all(range(2500).map((n) => queue.publish(n)));
  t.deepEqual(await queue.purge({ state: 'ready' }), { purged: 2500 });
  t.like(await queue.info(), { ready: 0, delayed: 1, bytes: 8 });
});

test('a paused queue accepts jobs, and resuming wakes its waiting worker', async (t) => {
  const queue = client.queue('paused');
  await queue.pause();
  await using _ = queue.work(() => {}, { ttlMs: HOUR_MS });
  await queue.publish('job');
  await sleep(100);
  t.like(await queue.info(), { paused: true, ready: 1 });
  await queue.resume();
  await untilCounts(queue, { paused: false, acknowledged: 1 });
});

test('each failed attempt is reported and stored with its code, cause and stack', async (t) => {
  const queue = client.queue('failing');
  const { errors, onError } = recordErrors();
  await queue.configure({ maxAttempts: 3, backoffMs: 0 });
  const { id } = await queue.publish('job');
  const reasons: unknown[] = [];
  const callWebhook = async (): Promise<void> => {
    reasons.push((await queue.get(id))?.reason?.split('\n')[0]);
    const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
    throw new TypeError('fetch failed', { cause });
  };
  await using _ = queue.work(callWebhook, { onError });
  await untilCounts(queue, { dead: 1 });
  t.deepEqual(
    errors.map(([{ message }, job]) => [message, job]),
    range(3).map(() => ['fetch failed', id]),
  );
  t.deepEqual(reasons, [undefined, 'fetch failed', 'fetch failed']);
  t.regex(
    `${(await queue.get(id))?.reason}`,
    /^fetch failed\ncaused by: ECONNREFUSED: refused\n +at .*callWebhook.*$/,
  );
});

test('a snooze uses no attempt, and a delay may have a fraction', async (t) => {
  const queue = client.queue('snoozing');
  await queue.configure({ maxAttempts: 2, backoffMs: HOUR_MS });
  await queue.publish('job', { delayMs: 0.5 });
  const attempts: number[] = [];
  await using _ = queue.work(async (job) => {
    if (attempts.push(job.attempt) < 3) await job.snooze(0.5);
    else if (job.attempt === 1) await job.retry({ delayMs: 1.5 });
  });
  await untilCounts(queue, { acknowledged: 1 });
  t.deepEqual(attempts, [1, 1, 1, 2]);
});

test('a handler that swallows the failure of its ack does not lose the job', async (t) => {
  const queue = client.queue('swallowed');
  await queue.configure({ maxAttempts: 1 });
  await Promise.all([client.put('text', 'a'), queue.publish('job')]);
  // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
  const steps = { then: [{ op: 'increment', key: 'text' }] } as const;
  await using _ = queue.work((job) => job.ack(steps).catch(() => {}), { onError: () => {} });
  t.like(await untilCounts(queue, { dead: 1 }), { acknowledged: 0 });
});

test('close with a deadline aborts a handler that never ends, and returns its job', async (t) => {
  const queue = client.queue('deadline');
  await queue.publish('job');
  const signals: AbortSignal[] = [];
  const worker = queue.work(({ signal }) => new Promise(() => signals.push(signal)), {
    ttlMs: HOUR_MS,
  });
  await eventually(() => signals.length > 0);
  await Promise.all([
    worker.close(),
    worker.close({ waitMs: 20 }),
    once(signals[0] as AbortSignal, 'abort'),
  ]);
  t.regex(signals[0]?.reason.message, /did not finish within 20 ms/);
  await untilCounts(queue, { ready: 1 });
});

test('a node cancels the take of a connection that has closed', async (t) => {
  const queue = client.queue('closed');
  const [{ lease }, other] = [await client.grantLease(HOUR_MS), cluster.client({ session: false })];
  const take = outcomeOf(other.request('queue.take', { queue: queue.name, lease, wait: 600_000 }));
  await other.get('ready');
  await other.close();
  await take;
  // The node has seen the disconnect once it has served a later connection.
  await cluster.client().get('ready');
  await queue.publish('job');
  await client.put('later', 1);
  t.like(await queue.info(), { ready: 1, running: 0 });
});
