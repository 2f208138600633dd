import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Client, Job } from '../../../lib/client/client.ts';
import type { FeatureRequests } from '../../../lib/client/features/leases/environment.ts';
import { CLEANUP_MS } from '../../../lib/client/features/queues/consumer.ts';
import { Worker } from '../../../lib/client/features/queues/worker.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { shortTimerClock } from '../../support/short-timer-clock.ts';
import { eventually } from '../../support/wait.ts';
import { collect, createGate, outcomeOf, range, untilCounts } from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queues. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

const HOUR_MS = 3_600_000;

const SHUTDOWNS: Record<string, (worker: Worker, owner: Client) => Promise<void>> = {
  'closing a worker': (worker) => worker.close({ waitMs: 0 }),
  'closing a client': (_, owner) => owner.close({ waitMs: 0 }),
};

const INTERRUPTED: readonly ((job: Job) => unknown)[] = [
  ({ signal }) => sleep(HOUR_MS, null, { signal }),
  ({ signal }) => once(signal, 'abort'),
  () => new Promise(() => {}),
];

for (const [name, shutDown] of Object.entries(SHUTDOWNS)) {
  /**
   * Runs one job for each handler, and shuts the worker down. Returns the reported errors.
   *
   * @param timerMsMax the longest timer of the client that fires. By default the time for the cleanup
   * ends, but the later deadline of `close` does not, which on a busy host could precede the revocation.
   */
  const interrupt = async (
    queue: string,
    handlers: typeof INTERRUPTED,
    timerMsMax = CLEANUP_MS,
  ): Promise<Error[]> => {
    const [owner, errors] = [cluster.client({}, shortTimerClock(timerMsMax)), [] as Error[]];
    let started = 0;
    const handler = (job: Job<number>) => {
      started += 1;
      return handlers[job.value]?.(job);
    };
    const options = {
      concurrency: 9,
      ttlMs: HOUR_MS,
      onError: (error: Error) => errors.push(error),
    };
    await owner.request('queue.publish', { queue, values: range(handlers.length) });
    const worker = owner.queue<number>(queue).work(handler, options);
    await eventually(() => started === handlers.length);
    await shutDown(worker, owner);
    await untilCounts(client.queue(queue), { running: 0 });
    return errors;
  };

  test(`${name} costs no attempt, whether a handler throws, gives up or continues`, async (t) => {
    const queue = client.queue(`free/${name}`);
    t.deepEqual(await interrupt(queue.name, INTERRUPTED), []);
    t.deepEqual(
      (await collect(queue.list({ state: 'ready' }))).map((job) => [job.attempts, job.reason]),
      range(3).map(() => [0, undefined]),
    );
  });

  test(`${name} never lets a job with one attempt run twice`, async (t) => {
    const queue = client.queue(`once/${name}`);
    await queue.configure({ maxAttempts: 1 });
    await interrupt(queue.name, INTERRUPTED);
    t.like(await queue.info(), { dead: 3, ready: 0 });
  });

  test(`${name} lets aborted handlers clean up and settle their jobs`, async (t) => {
    const queue = client.queue(`settled/${name}`);
    const outcomes: Promise<string>[] = [];
    const afterCleanup = (settle: (job: Job) => Promise<void>) => async (job: Job) => {
      await once(job.signal, 'abort');
      await sleep(20);
      outcomes.push(outcomeOf(settle(job)));
    };
    const settles: ((job: Job) => Promise<void>)[] = [
      (job) => job.ack(),
      (job) => job.snooze(HOUR_MS),
      (job) => job.retry({ delayMs: 2 * HOUR_MS }),
    ];
    // The handlers have more than 500 ms, so the end of that time cannot overtake their settlements.
    t.deepEqual(await interrupt(queue.name, settles.map(afterCleanup), 500), []);
    t.deepEqual(await Promise.all(outcomes), ['ok', 'ok', 'ok']);
    t.like(await queue.info(), { acknowledged: 1, delayed: 2 });
    t.like(await collect(queue.list({ state: 'delayed' })), [{ attempts: 0 }, { attempts: 1 }]);
  });
}

test('closing a client lets a running job finish, and releases its locks only then', async (t) => {
  const [owner, queue, gate] = [cluster.client(), client.queue('finishing'), createGate()];
  const lock = await owner.lock('finishing');
  await Promise.all([1, 2].map((value) => queue.publish(value)));
  let isStarted = false;
  const worker = owner.queue(queue.name).work(async ({ signal }) => {
    isStarted = true;
    await gate.opened;
    await owner.put('finishing', [signal.aborted, lock.signal.aborted]);
  });
  await eventually(() => isStarted);
  const closed = owner.close();
  t.true(worker.signal.aborted);
  gate.open();
  await closed;
  t.deepEqual((await client.get('finishing')).value, [false, false]);
  t.like(await queue.info(), { acknowledged: 1, ready: 1 });
});

test('a job with one attempt survives a shutdown while its take is in flight', async (t) => {
  const queue = client.queue('in-flight');
  await queue.publish('starts');
  const gate = createGate();
  let [takes, starts] = [0, 0];
  const requests: FeatureRequests = {
    watch: client.watch.bind(client),
    grantLease: client.grantLease.bind(client),
    revokeLease: client.revokeLease.bind(client),
    renewLease: (lease) => client.renewLease(lease).finally(gate.open),
    async request(op, args, { signal } = {}) {
      const isHeld = op === 'queue.take' && ++takes === 2;
      if (isHeld) await queue.publish('never starts', { maxAttempts: 1 });
      const result = await client.request(op, args, { signal });
      if (op === 'lease.revoke') gate.open();
      if (!isHeld) return result;
      // The reply to the second take arrives only just before the reply to the next request.
      worker.consumer.interrupt(new Error('closed'));
      return await gate.opened.then(() => result);
    },
  };
  const handler = ({ signal }: Job) => ++starts && once(signal, 'abort');
  const stalls = new StallReporter(SYSTEM_PLATFORM);
  const spec = { queue: queue.name, concurrency: 2, ttlMs: HOUR_MS, timeoutMs: null, handler };
  const environment = { client: requests, clock: SYSTEM_PLATFORM.clock, stalls };
  const worker: Worker = new Worker(environment, { ...spec, onError: () => {} });
  await worker.consumer.ended;
  t.is(starts, 1);
  t.like(await queue.info(), { dead: 0, ready: 2 });
});

test('redeliver spares a running job with one attempt, also if it is set after the take', async (t) => {
  const queue = client.queue('redelivered');
  await queue.publish('a', { maxAttempts: 1 });
  const seen: Job[] = [];
  for (const delivery of [1, 2]) {
    const worker = queue.work((job) => seen.push(job) && once(job.signal, 'abort'));
    await eventually(() => seen.length === delivery);
    t.true((await queue.configure({ redeliver: true })).redeliver);
    await worker.close({ waitMs: 0 });
    t.like(seen.at(-1), { attempt: 1, delivery, tickAt: undefined });
    await untilCounts(queue, { running: 0, dead: 0 });
  }
  await t.throwsAsync(queue.configure({ redeliver: 'no' as never }), { code: 'BAD_REQUEST' });
  await t.throwsAsync(queue.purge({ keepRepeating: 0 as never }), { code: 'BAD_REQUEST' });
  t.like(await queue.info(), { redeliver: true, bytes: 2 });
});

test.serial(
  'a running job whose queue is lowered to one attempt does not wait for space',
  async (t) => {
    // The worker knows only the limit that came with the job, so it expects the job to wait.
    captureOutput(t, /^jobs of the queue lowered are waiting for space/);
    const [queue, full] = [client.queue('lowered'), client.queue('lowered, full')];
    await full.configure({ maxBytes: 1 });
    const { id } = await queue.publish('a');
    const handler = () => queue.configure({ maxAttempts: 1 }).then(() => full.publish('large'));
    await using _ = queue.work(handler, { onError: () => {} });
    await untilCounts(queue, { dead: 1 });
    t.is((await queue.get(id))?.deliveries, 1);
  },
);
