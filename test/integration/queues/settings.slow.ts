import { once } from 'node:events';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Dealer } from 'zeromq';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { createConfig } from '../../../streams/index.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { openSocket, park } from './plain-socket.ts';
import { collect, outcomeOf, range, takeAll, untilCounts } from './queue-fixture.ts';

async function startWith(t: ExecutionContext, settings: object, overrides = {}) {
  const { http: _, ...address } = await freeAddress(1);
  const data = temporaryDirectory(t);
  const cluster = new InProcessCluster(createConfig({ ...settings, data, nodes: [address] }));
  t.teardown(() => cluster.close());
  await cluster.boot(1, overrides);
  return cluster;
}

test.serial('the role read may inspect a queue, but not change it or take jobs', async (t) => {
  const root = temporaryDirectory(t);
  const keys = join(root, 'keys');
  createClusterKeys(keys);
  for (const role of ['read', 'write'] as const) {
    addClient(keys, role, role, { publicFile: null, outputDirectory: root });
  }
  const cluster = await startWith(t, { 'access.keys': keys });
  const connectAs = (role: string) => cluster.client({ keys: join(root, `${role}.key_secret`) });
  const [reader, writer] = [connectAs('read'), connectAs('write')];
  await writer.queue('q').publish('job');
  const { lease } = await writer.grantLease(60_000);

  const queue = reader.queue('q');
  t.like(
    await reader.queues(),
    [await queue.info()].map(({ name }) => ({ name, ready: 1 })),
  );
  t.deepEqual(await collect(queue.deadLetters()), []);
  const writes = [
    ...[queue.publish(1), queue.configure({}), queue.retryDead(), queue.purge(), queue.delete()],
    reader.request('queue.take', { queue: 'q', lease, wait: 60_000 }),
    reader.request('queue.ack', { queue: 'q', claim: 1, ids: [1] }),
    reader.request('queue.release', { queue: 'q', claim: 1, ids: [1], as: 'dead' }),
  ];
  const outcomes = await Promise.all(writes.map(outcomeOf));
  t.deepEqual([...new Set(outcomes)], ['UNAUTHORIZED rejected']);
  await t.throwsAsync(collect(queue.jobs()), { code: 'UNAUTHORIZED' });
  const warned = once(process, 'warning');
  const worker = queue.work(() => t.fail());
  const { signal } = worker; // Otherwise the error would end the process.
  t.regex((await warned)[0].message, /worker of the queue q has stopped/);
  t.is(signal.reason.code, 'UNAUTHORIZED');
  await worker.close();
  t.like(await takeAll(writer, 'q'), [{ value: 'job', attempt: 1 }]);
});

for (const runtime of ['async', 'threaded']) {
  test.serial(`a take whose key is revoked while it waits gets no job (${runtime})`, async (t) => {
    const root = temporaryDirectory(t);
    const keys = join(root, 'keys');
    createClusterKeys(keys);
    for (const name of ['alice', 'bob']) {
      addClient(keys, name, 'write', { publicFile: null, outputDirectory: root });
    }
    const cluster = await startWith(t, { runtime, 'access.keys': keys });
    const parkAs = async (name: string) => {
      const file = join(root, `${name}.key_secret`);
      const client = cluster.client({ keys: file });
      const { lease } = await client.grantLease(600_000);
      const socket = openSocket(t, Dealer, cluster.config.nodes[0]?.client as string, file);
      await park(socket, 'q', [lease]);
      return { client, socket };
    };
    const [bob, alice] = [await parkAs('bob'), await parkAs('alice')];
    removeKey(keys, 'bob');
    await eventually(async () => !(await bob.socket.call({ id: 0, op: 'status' }))['ok']);

    // The queue does not change again after the delay, so Bob's rejection must wake Alice's take.
    await alice.client.queue('q').publish('job', { delayMs: 1 });
    t.like(await bob.socket.receive(), { id: 1, code: 'UNAUTHORIZED', outcome: 'rejected' });
    t.like(await alice.socket.receive(), { id: 1, jobs: [{ value: 'job', attempt: 1 }] });
  });

  test.serial(`a new worker drains a queue that has filled the quota (${runtime})`, async (t) => {
    const cluster = await startWith(t, { runtime, 'db.quotaBytes': 1 << 20 });
    const queue = cluster.client().queue('q');
    const value = 'x'.repeat(50_000);
    const outcomes = await Promise.all(range(30).map(() => outcomeOf(queue.publish(value))));
    t.deepEqual(outcomes, [...Array(18).fill('ok'), ...Array(12).fill('NO_SPACE rejected')]);
    const client = cluster.client();
    // Other writes can use the tenth that publishes leave.
    const puts = await Promise.all(range(3).map((i) => outcomeOf(client.put(`${i}`, value))));
    t.deepEqual(puts, ['ok', 'ok', 'NO_SPACE rejected']);
    const worker = client.queue('q').work((job) => job.attempt > 1 || job.retry({ delayMs: 0 }));
    await untilCounts(queue, { acknowledged: 18, bytes: 0 });
    await worker.close();
    t.is(await outcomeOf(queue.publish(value)), 'ok');
  });
}

test.serial('a node that cannot park more takes still delivers ready jobs', async (t) => {
  const cluster = await startWith(t, { 'client.pendingRequests': 4 });
  const client = cluster.client();
  const { lease } = await client.grantLease(600_000);
  const socket = openSocket(t, Dealer, cluster.config.nodes[0]?.client as string);
  for (const _ of range(4)) await park(socket, 'idle', [lease]);
  const take = { id: 2, op: 'queue.take', lease, wait: 60_000, serial: 1 };
  t.like(await socket.call({ ...take, queue: 'busy' }), { code: 'BUSY' });
  await client.queue('busy').publish('job');
  // The second take repeats the first, as after a lost reply.
  for (const _ of range(2))
    t.like(await socket.call({ ...take, queue: 'busy' }), { jobs: [{ value: 'job' }] });
});
