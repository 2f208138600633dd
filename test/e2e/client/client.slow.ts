// biome-ignore-all lint/suspicious/noThenProperty: `then` is a field of a transaction

import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

test('the consumers of one change each get a value of their own', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  const stored = {
    list: [{ a: 1 }],
    bytes: Buffer.from('a'),
    date: new Date(5),
    map: new Map([[1, [2]]]),
  };
  const mirror = await client.mirror<typeof stored>('k');
  // More watches than the client sends separate queries for, so that they also share a reply.
  const watches = Array.from({ length: 20 }, () =>
    client.watch<typeof stored>({ prefix: 'k', since: 0 }),
  );
  for (let round = 0; round < 2; round += 1) {
    const { rev } = await client.put('k', stored);
    for (const watch of watches) {
      const { value } = (await watch.next()).value ?? {};
      t.deepEqual(value, stored);
      value?.list.pop();
      value?.bytes.fill(0);
      value?.date.setTime(0);
      value?.map.get(1)?.pop();
    }
    await eventually(() => mirror.rev >= rev);
    t.deepEqual(mirror.get('k'), stored);
  }
});

test('a guard holds across proclaim, and ends with the leadership', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  const election = client.election('a');
  const { guard } = await election.campaign(0, { ttlMs: 60_000 });
  await client.expire('enables version 5', null);
  await eventually(async () => {
    await client.get('a');
    return 'created' in guard.expect;
  });
  const holds = async () => (await client.txn({ if: [guard] })).succeeded;
  for (let i = 1; i <= 10; i += 1) {
    const proclaimed = election.proclaim(i);
    await setImmediate();
    t.true(await holds());
    await proclaimed;
  }
  await election.resign();
  await client.put(guard.key, 'the same key, but another holder');
  t.false(await holds());
});

test('return ends observe and updates while a next is waiting', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  for (const stream of [client.election('a').observe(), (await client.mirror('a')).updates()]) {
    await stream.next();
    const waiting = stream.next();
    await sleep(50);
    t.like([await stream.return(), await waiting], [{ done: true }, { done: true }]);
  }
});

test('counters and sessions expire as the methods and the steps of a txn say', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  const remaining = async (key: string) => (await client.get(key, { withTtl: true })).remaining;
  await client.increment('a', 1, { ttlMs: 100_000 });
  await client.txn({
    then: [
      { op: 'increment', key: 'a', ttlMs: 900_000 },
      { op: 'put', key: 'b', value: 1 },
      { op: 'expire', key: 'b', ttlMs: 900_000 },
    ],
  });
  t.true(Number(await remaining('a')) <= 100_000);
  t.true(Number(await remaining('b')) > 100_000);
  t.like(await client.expire('b', null), { found: true });
  t.is(await remaining('b'), undefined);
  t.like(await client.expire('c', 5), { found: false });
});

test('a thousand registrations and a lock work on a client that is at its limit', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const [client, admin] = [cluster.client({ pendingMax: 1 }), cluster.client()];
  client.get('a', { atLeast: 1e9, timeoutMs: 100_000 }).catch(() => {});
  await t.throwsAsync(client.get('a'), { code: 'TOO_MANY_PENDING' });
  await Promise.all(
    Array.from({ length: 1000 }, (_, i) => client.register(`s/${i}`, i, { ttlMs: 60_000 })),
  );
  await (await client.lock('a')).release();
  t.like(await admin.deletePrefix('s/'), { deleted: 1000 });
  await eventually(async () => (await admin.count('s/')) >= 1000);
  await client.close();
  t.is(await admin.count(), 0);
});
