import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { outcomeOf, range } from './queue-fixture.ts';

const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
test.before(async () => {
  cluster = await startInProcessCluster(file, 1);
  client = cluster.client();
});

test('idle waits for a burst of publishes that nobody awaits', async (t) => {
  const queue = client.queue('burst');
  let count = 0;
  queue.work(() => count++, { concurrency: 1000 });
  for (const n of range(20_000)) void queue.publish(n);
  await queue.idle();
  t.is(count, 20_000);
});

test('pendingBytesMax still bounds the publishes that wait', async (t) => {
  const limited = cluster.client({ pendingBytesMax: 100_000 });
  const publishAll = (count: number, value: unknown) =>
    range(count).map(() => outcomeOf(limited.queue('bounded').publish(value)));
  t.is((await Promise.all(publishAll(3, 'x'.repeat(40_000))))[2], 'TOO_MANY_PENDING rejected');
  t.is((await Promise.all(publishAll(16_385, 0))).indexOf('TOO_MANY_PENDING rejected'), 16_384);
});

test('idle sees the jobs that handlers publish without waiting', async (t) => {
  const queue = client.queue<number>('chain');
  let last = 0;
  queue.work(({ value }) => {
    last = value;
    // The delayed jobs keep the next one back until this one is acknowledged.
    for (const n of range(300)) void queue.publish(0, { delayMs: 3_600_000 + n });
    if (value < 5) void queue.publish(value + 1);
  });
  void queue.publish(1);
  await queue.idle();
  t.is(last, 5);
});

test('idle waits for a transaction and an acknowledgement that publish', async (t) => {
  const [first, second] = [client.queue('first'), client.queue('second')];
  const seen: unknown[] = [];
  second.work(({ value }) => seen.push(value));
  const publish = (value: string) => {
    const then = [{ op: 'queue.publish', queue: 'second', values: [value] }] as const;
    return { then };
  };
  await first.publish(1);
  for await (const job of first.jobs()) {
    void job.ack(publish('ack'));
    await second.idle();
    break;
  }
  t.deepEqual(seen, ['ack']);
  void client.txn(publish('txn'));
  await second.idle();
  t.deepEqual(seen, ['ack', 'txn']);
});

test('idle waits for the retry of a job, but not for a scheduled job', async (t) => {
  const [queue, attempts] = [client.queue('retried'), [] as number[]];
  await queue.configure({ backoffMs: 200 });
  queue.work(({ attempt }) => attempts.push(attempt) === 1 && Promise.reject(new Error('busy')), {
    onError: () => {},
  });
  await queue.publish('later', { delayMs: 3_600_000 });
  await queue.publish('hourly', { key: 'hourly', repeat: { everyMs: 3_600_000 } });
  await queue.publish('now');
  await queue.idle();
  t.deepEqual(attempts, [1, 2]);
});

// The bursts of the other tests could delay the first read beyond the timeout.
test.serial('the timeout of idle reports the counts of the queue', async (t) => {
  const queue = client.queue('stuck');
  await queue.publish(1);
  await t.throwsAsync(queue.idle({ timeoutMs: 2000 }), {
    code: 'TIMEOUT',
    message: /stuck was not idle within 2000 ms; it has 1 ready and 0 running jobs/,
  });
});
