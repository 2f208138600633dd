import test from 'ava';
import { clientError } from '../../../lib/client/common/request.ts';
import { MemoryCluster, track } from './recipes-fixture.ts';

const KEY = 'services/a';
const OPTIONS = { ttlMs: 1000 };

async function start() {
  const cluster = new MemoryCluster();
  const { leases } = cluster.connect();
  const value = { port: 1 };
  const registering = leases.register(KEY, value, OPTIONS);
  value.port = 2;
  const registration = await registering;
  const read = () => cluster.execute('get', { key: KEY });
  return { cluster, leases, registration, read };
}

const LOSSES: Readonly<Record<string, (cluster: MemoryCluster, lease: unknown) => unknown>> = {
  'its lease is revoked': (cluster, lease) => cluster.execute('lease.revoke', { lease }),
  'it is deleted': (cluster) => cluster.execute('delete', { key: KEY }),
  'it is overwritten without a lease': (cluster) => cluster.execute('put', { key: KEY, value: 0 }),
  'an outage outlasts its TTL': async (cluster) => {
    cluster.lossRate = 1;
    await cluster.run(10_000);
    cluster.lossRate = 0;
  },
};

for (const [condition, lose] of Object.entries(LOSSES)) {
  test(`a registered key comes back after ${condition}`, async (t) => {
    const { cluster, registration, read } = await start();
    await lose(cluster, read()['lease']);
    await cluster.run(5000);
    const { rev, lease } = read();
    t.like(read(), { value: { port: 1 } });
    t.truthy(lease);
    await cluster.run(5000);
    t.like(read(), { rev }, 'the key is not written again');
    await Promise.all([registration.close(), registration.close()]);
    await cluster.run(5000);
    t.like(read(), { found: false });
    t.like(cluster.execute('lease.list', {}), { leases: [] });
  });
}

test('two registrations of one key do not fight, and either keeps it present', async (t) => {
  const { cluster, registration, read } = await start();
  const second = await cluster.connect().leases.register(KEY, 'second', OPTIONS);
  await cluster.run(3000);
  t.like(read(), { value: 'second', rev: 2 });
  await second.close();
  await cluster.run(1000);
  t.like(read(), { value: { port: 1 } });
  await cluster.connect().leases.register(KEY, 'third', OPTIONS);
  await registration.close();
  t.like(read(), { value: 'third' });
});

test('a registration survives lost requests, and leaves nothing behind', async (t) => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const cluster = new MemoryCluster(seed);
    const registration = await cluster.connect().leases.register(KEY, 1, OPTIONS);
    cluster.lossRate = 0.5;
    await cluster.run(5000);
    cluster.lossRate = 0;
    await cluster.run(3000);
    t.is(cluster.queue(KEY).length, 1);
    cluster.lossRate = 0.5;
    await cluster.run(cluster.prng.integer(0, 2000));
    const closed = track(registration.close());
    await cluster.run(3000);
    t.true('value' in closed);
    t.deepEqual(cluster.queue(KEY), []);
  }
});

test('closing a client deletes the keys of its leases and registrations', async (t) => {
  const { cluster, leases, registration } = await start();
  const lease = await leases.lease(60_000, {});
  cluster.execute('put', { key: 'b', value: 1, lease: lease.id });
  const late = track(leases.register('c', 1, OPTIONS));
  await leases.close();
  await cluster.run();
  t.deepEqual(cluster.queue(), []);
  t.like(
    [lease.signal.reason, registration.signal.reason, late.error],
    Array(3).fill({ code: 'CLOSED' }),
  );
  t.false(leases.isBusy);
});

test('a registration reports the permanent error that ends it', async (t) => {
  const { cluster, registration } = await start();
  cluster.execute = (op) => {
    throw clientError(op, 'OTHER_HISTORY', 'the cluster was restored');
  };
  await cluster.run(3000);
  t.like(registration.signal.reason, { code: 'OTHER_HISTORY' });
  t.regex(cluster.warnings.join(), /registration of the key services\/a has stopped: .*restored/);
});
