import { setTimeout } from 'node:timers/promises';
import test from 'ava';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import type { AnyItem } from '../../../lib/client/watch/items.ts';
import { WatchState } from '../../../lib/client/watch/watch-state.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';

/** As if the process had been stopped: no timer runs meanwhile. */
function pause(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

async function isThere(client: Client, key: string): Promise<boolean> {
  return (await client.get(key)).found;
}

test.serial('a lease keeps itself while leaders go, until it is closed', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const client = cluster.client();
  const lease = await client.lease(3000);
  await client.put('worker', 'here', { lease: lease.id });
  const { leader } = await client.status();
  await cluster.stop(leader ?? 0);
  await setTimeout(4000);
  t.true(await isThere(client, 'worker'));
  t.false(lease.signal.aborted);
  await lease.close();
  t.true(lease.signal.aborted);
  t.false(await isThere(client, 'worker'));
});

test.serial('a lock has one holder at a time, in the order in which they came', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const first = await client.lock('a/b');
  const told: string[] = [];
  const waits = ['second', 'third'].map(async (name) => {
    const lock = await cluster.client().lock('a/b');
    told.push(name);
    return lock;
  });
  const other = await client.lock('a');
  const gone = new AbortController();
  const given = t.throwsAsync(client.lock('a/b', { signal: gone.signal }), { message: 'enough' });
  gone.abort(new Error('enough'));
  await given;
  const none = { message: /timeoutMs is no option/ };
  await t.throwsAsync(client.lock('a/b', { timeoutMs: 5 } as object), none);
  await t.throwsAsync(client.mirror('a/b', { timeoutMs: 5 } as object), none);
  t.deepEqual(told, []);
  await first.release();
  const second = await Promise.race(waits);
  t.is(told.length, 1);
  t.true(second.fence > first.fence && other.fence > first.fence);
  // what a transaction asks that counts only while the lock is held
  const isHeld = { if: [{ key: second.key, expect: { rev: second.fence } }] };
  t.true((await client.txn(isHeld)).succeeded);
  await second.release();
  t.false((await client.txn(isHeld)).succeeded);
  await Promise.all(waits);
  t.is(told.length, 2);
});

test.serial('who was paused for too long knows at once that the lock may be gone', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const lock = await cluster.client().lock('a', { ttlMs: 300 });
  t.false(lock.signal.aborted);
  pause(400);
  t.true(lock.signal.aborted);
  t.true(lock.signal.reason instanceof RaftmqError);
  t.is(lock.signal.reason.code, 'LEASE_EXPIRED');
  const next = await cluster.client().lock('a');
  t.true(next.fence > lock.fence);
});

test.serial('an election has one leader at a time, and observers see each', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const [a, b, seen] = [1, 2, 3].map(() => cluster.client().election<string>('work'));
  const observed = seen?.observe();
  const next = async () => (await observed?.next())?.value?.value ?? null;
  t.is(await next(), null);
  t.is(await seen?.leader(), null);
  await a?.campaign('a');
  t.is(await next(), 'a');
  const waiting = b?.campaign('b');
  t.like(await seen?.leader(), { value: 'a' });
  await a?.resign();
  await waiting;
  // nobody led for a moment if b was still on its way
  t.is((await next()) ?? (await next()), 'b');
  await observed?.return();
});

test.serial('a watch can begin with the keys as they are', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  await client.put('a/1', 1);
  await client.put('b', 1);
  await client.put('a/2', 2);
  const watch = client.watch({ prefix: 'a/', initial: true });
  const take = async () => (await watch.next()).value;
  t.is(watch.rev, null);
  t.deepEqual(await take(), { rev: 1, key: 'a/1', value: 1 });
  t.is(watch.rev, null);
  t.deepEqual(await take(), { rev: 3, key: 'a/2', value: 2 });
  t.deepEqual(await take(), { ready: true, rev: 3 });
  t.is(watch.rev, 3);
  await client.delete('a/1');
  t.deepEqual(await take(), { rev: 4, key: 'a/1', deleted: true });
});

test.serial(
  'a mirror has the keys as they are, tells of changes, and says when it ends',
  async (t) => {
    const client = (await startInProcessCluster(t, 1)).client();
    await client.put('a/1', 1);
    await client.put('b', 1);
    const mirror = await client.mirror<number>('a/');
    t.deepEqual([[...mirror], mirror.rev], [[['a/1', 1]], 2]);
    const updates = mirror.updates();
    t.is((await updates.next()).value, 2);
    await client.txn({
      // biome-ignore lint/suspicious/noThenProperty: the protocol calls it so
      then: [
        { op: 'put', key: 'a/2', value: 2 },
        { op: 'delete', key: 'a/1' },
      ],
    });
    while ((await updates.next()).value !== 4);
    t.deepEqual([...mirror.entries()], [['a/2', 2]]);
    t.false(mirror.signal.aborted);
    const rest = updates.next();
    await client.close();
    t.deepEqual(await rest, { done: true, value: undefined });
    t.true(mirror.signal.aborted);
    t.is(mirror.get('a/2'), 2);
  },
);

test('a watch that begins with the keys is ready once it has what was written while they were read', (t) => {
  const items: AnyItem[] = [];
  const deliver = (item: AnyItem): void => void items.push(item);
  const options = {
    prefix: '',
    key: null,
    since: null,
    initial: true,
    onCompacted: 'fail' as const,
    bufferBytes: 1e6,
  };
  const state = new WatchState({ ...options, deliver, onFailure: () => t.fail() });
  const replies = [
    { entries: [{ key: 'a', value: 1, rev: 1, created: 1, version: 0 }], more: true, at: 2 },
    // `b` was there at 2, and has been written anew since
    { entries: [{ key: 'b', value: 2, rev: 3, created: 2, version: 1 }], more: false, at: 3 },
    { changes: [{ rev: 3, key: 'b', value: 2 }], more: false, at: 3 },
  ];
  for (const reply of replies) {
    const ask = state.nextQuery(0);
    if (ask !== null) state.onQueryReply(ask, reply, 0);
  }
  t.deepEqual(items, [
    { rev: 1, key: 'a', value: 1 },
    { rev: 3, key: 'b', value: 2 },
    { ready: true, rev: 3 },
  ]);
});
