import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import type { Client, Job, RaftmqError } from '../../../lib/client/client.ts';
import { UpkeepClient } from '../../../lib/client/features/leases/upkeep.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { fileContext } from '../../support/file-context.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { createGate, outcomeOf, recordMessages, untilCounts } from './queue-fixture.ts';

/** One node for all tests. Each test uses its own queue. */
const file = fileContext();
let client: Client;
/** The queue of each `queue.lost` that a worker has sent. */
const watched: unknown[] = [];
test.before(async () => {
  client = (await startInProcessCluster(file, 1)).client();
  await eventually(async () => (await client.status()).clusterVersion === NEWEST_VERSION);
  const { request } = UpkeepClient.prototype;
  UpkeepClient.prototype.request = function (op, args, options) {
    if (op === 'queue.lost') watched.push(args['queue']);
    return request.call(this, op, args, options);
  };
});

function untilAborted({ signal }: Job): Promise<unknown> {
  return signal.aborted ? Promise.resolve() : once(signal, 'abort');
}

test('a removed job aborts, and its group and its key wait for its handler', async (t) => {
  const queue = client.queue<string>('cancelled');
  await queue.configure({ keepCompleted: {}, backoffMs: 0 });
  const [log, cleanup, { messages, onError }] = [[] as string[], createGate(), recordMessages()];
  const handle = async (job: Job<string>): Promise<void> => {
    log.push(job.value);
    if (job.value !== 'slow') return;
    await untilAborted(job);
    log.push((job.signal.reason as RaftmqError).code);
    await cleanup.opened;
    job.signal.throwIfAborted();
  };
  queue.work(handle, { concurrency: 4, onError });
  const { id } = await queue.publish('slow', { key: 'k', group: 'g' });
  await queue.publish('same group', { group: 'g' });
  const result = outcomeOf(queue.result(id));
  await eventually(() => log.length === 1);
  t.deepEqual(await queue.remove({ key: 'k' }), { removed: 1 });
  t.is(await result, 'NO_RESULT rejected');
  t.true((await queue.publish('same key', { key: 'k' })).added);
  await eventually(() => log.length === 2);
  t.like(await queue.info(), { running: 1, held: 2 });
  cleanup.open();
  await untilCounts(queue, { acknowledged: 2, running: 0, ready: 0, delayed: 0, dead: 0 });
  t.deepEqual([log, messages], [['slow', 'JOB_LOST', 'same key', 'same group'], []]);
});

test('a worker learns of one removal after another, and of the end of its queue', async (t) => {
  const queue = client.queue<number>('in a row');
  const [aborted, { messages, onError }] = [[] as number[], recordMessages()];
  queue.work((job) => untilAborted(job).then(() => aborted.push(job.value)), {
    concurrency: 2,
    onError,
  });
  await queue.publish(9);
  for (const value of [1, 2, 3]) {
    const { id } = await queue.publish(value);
    await untilCounts(queue, { running: 2, ready: 0 });
    await queue.remove(id);
    await eventually(() => aborted.length === value);
  }
  await queue.delete();
  await eventually(() => aborted.length === 4);
  t.deepEqual([aborted, messages], [[1, 2, 3, 9], []]);
});

test('a handler that removes its own job has not failed, however it settles it', async (t) => {
  const queue = client.queue<string>('own');
  const [outcomes, { messages, onError }] = [[] as string[], recordMessages()];
  const settlements: Record<string, (job: Job) => Promise<void>> = {
    returns: async () => {},
    retries: (job) => job.retry(),
    // biome-ignore lint/suspicious/noThenProperty: the steps have this name
    commits: (job) => job.ack({ then: [{ op: 'put', key: 'own', value: 1 }] }),
  };
  const handle = async (job: Job<string>): Promise<void> => {
    await queue.remove({ key: job.value });
    outcomes.push(await outcomeOf(settlements[job.value]?.(job) as Promise<void>));
  };
  queue.work(handle, { onError });
  for (const key of Object.keys(settlements)) {
    const { id } = await queue.publish(key, { key, group: 'g', repeat: { everyMs: 3_600_000 } });
    await queue.promote(id);
  }
  await eventually(() => outcomes.length === 3);
  await untilCounts(queue, { running: 0, ready: 0, delayed: 0, dead: 0 });
  t.deepEqual([outcomes, messages], [['ok', 'ok', 'JOB_LOST rejected'], []]);
  t.false((await client.get('own')).found);
});

test('a prefetched job that is removed never starts, and frees its key', async (t) => {
  const queue = client.queue<string>('prefetched');
  const [log, gate] = [[] as string[], createGate()];
  await queue.publish('slow');
  await queue.publish('removed', { key: 'k' });
  queue.work(({ value }) => log.push(value) && gate.opened, { prefetch: 5 });
  await untilCounts(queue, { running: 2 });
  await queue.remove({ key: 'k' });
  await untilCounts(queue, { running: 1 });
  await queue.publish('new', { key: 'k' });
  gate.open();
  await untilCounts(queue, { acknowledged: 2, running: 0 });
  t.deepEqual(log, ['slow', 'new']);
});

test.serial(
  'a stream ends the delivery of an aborted job that the application drops',
  async (t) => {
    const queue = client.queue<string>('stream');
    for (const value of ['dropped', 'next']) await queue.publish(value, { group: 'g' });
    const values: string[] = [];
    for await (const job of queue.jobs({ ttlMs: 1500 })) {
      if (values.push(job.value) === 2) {
        await job.ack();
        break;
      }
      await queue.remove(job.id);
      await untilAborted(job);
    }
    t.deepEqual(values, ['dropped', 'next']);
  },
);

test('an idle worker sends no read, and a busy one sends one for all its jobs', async (t) => {
  client.queue('idle').work(() => {});
  const queue = client.queue('busy');
  await Promise.all([1, 2, 3].map((value) => queue.publish(value)));
  queue.work(() => eventually(() => watched.includes('busy')).then(() => sleep(450)));
  await untilCounts(queue, { acknowledged: 3 });
  t.deepEqual(
    watched.filter((name) => name === 'idle' || name === 'busy'),
    ['busy'],
  );
});
