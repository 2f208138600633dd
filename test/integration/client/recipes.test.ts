import test from 'ava';
import { type Client, RaftmqError } from '../../../lib/client/client.ts';
import type { AnyItem } from '../../../lib/client/features/watch/items.ts';
import { WatchState } from '../../../lib/client/features/watch/watch-state.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

/** Blocks the event loop, as if the process were paused, so that no timer fires. */
function pause(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

async function exists(client: Client, key: string): Promise<boolean> {
  return (await client.get(key)).found;
}

test.serial(
  'a keep-alive lease survives a leader change and lasts until it is closed',
  async (t) => {
    const cluster = await startInProcessCluster(t, 3);
    const client = cluster.client();
    // A leader change can take seconds on a busy host, so the TTL is several times as long.
    const lease = await client.lease(15_000);
    await client.put('worker', 'here', { lease: lease.id });
    const { leader } = await client.status();
    await cluster.stop(leader ?? 0);
    // The remaining time rises only when the new leader renews the lease.
    let least = Number.POSITIVE_INFINITY;
    await eventually(async () => {
      const remaining = Number(
        (await client.request('lease.get', { lease: lease.id }))['remaining'],
      );
      least = Math.min(least, remaining);
      return remaining > least + 1000;
    });
    t.true(await exists(client, 'worker'));
    t.false(lease.signal.aborted);
    await lease.close();
    t.true(lease.signal.aborted);
    t.false(await exists(client, 'worker'));
  },
);

test.serial('a lock has one holder at a time, with increasing fences', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const first = await client.lock('a/b');
  const acquired: string[] = [];
  const waits = ['second', 'third'].map(async (name) => {
    const lock = await cluster.client().lock('a/b');
    acquired.push(name);
    return lock;
  });
  const other = await client.lock('a');
  const controller = new AbortController();
  const cancelled = t.throwsAsync(client.lock('a/b', { signal: controller.signal }), {
    message: 'enough',
  });
  controller.abort(new Error('enough'));
  await cancelled;
  const none = { message: /unknown option timeoutMs/ };
  await t.throwsAsync(client.lock('a/b', { timeoutMs: 5 }), { code: 'TIMEOUT' });
  await t.throwsAsync(client.mirror('a/b', { timeoutMs: 5 } as object), none);
  t.deepEqual(acquired, []);
  await first.release();
  const second = await Promise.race(waits);
  t.is(acquired.length, 1);
  t.true(second.fence > first.fence && other.fence > first.fence);
  // This condition holds only while the lock is held.
  const isHeld = { if: [{ key: second.key, expect: { rev: second.fence } }] };
  t.true((await client.txn(isHeld)).succeeded);
  await second.release();
  t.false((await client.txn(isHeld)).succeeded);
  await Promise.all(waits);
  t.is(acquired.length, 2);
});

test.serial(
  "a lock's signal is aborted immediately after a pause longer than its TTL",
  async (t) => {
    const cluster = await startInProcessCluster(t, 1);
    const lock = await cluster.client().lock('a', { ttlMs: 300 });
    t.false(lock.signal.aborted);
    pause(400);
    t.true(lock.signal.aborted);
    t.true(lock.signal.reason instanceof RaftmqError);
    t.is(lock.signal.reason.code, 'LEASE_EXPIRED');
    const next = await cluster.client().lock('a');
    t.true(next.fence > lock.fence);
  },
);

test.serial('an election has one leader at a time, and observers see each leader', async (t) => {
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
  // There is briefly no leader if b had not joined the queue yet.
  t.is((await next()) ?? (await next()), 'b');
  await observed?.return();
});

test.serial('a watch with initial: true delivers the current keys first', async (t) => {
  const client = (await startInProcessCluster(t, 1)).client();
  await client.put('a/1', 1);
  await client.put('b', 1);
  await client.put('a/2', 2);
  const watch = client.watch({ prefix: 'a/', initial: true });
  const nextItem = async () => (await watch.next()).value;
  t.is(watch.rev, null);
  t.deepEqual(await nextItem(), { rev: 1, key: 'a/1', value: 1 });
  t.is(watch.rev, null);
  t.deepEqual(await nextItem(), { rev: 3, key: 'a/2', value: 2 });
  t.deepEqual(await nextItem(), { ready: true, rev: 3 });
  t.is(watch.rev, 3);
  await client.delete('a/1');
  t.deepEqual(await nextItem(), { rev: 4, key: 'a/1', deleted: true });
});

test.serial(
  'a mirror loads the current keys, reports updates, and aborts its signal when it closes',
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

test('a watch with initial: true is ready only after the writes made during its scan', (t) => {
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
    // `b` existed at revision 2 and was overwritten during the scan.
    { entries: [{ key: 'b', value: 2, rev: 3, created: 2, version: 1 }], more: false, at: 3 },
    { changes: [{ rev: 3, key: 'b', value: 2 }], more: false, at: 3 },
  ];
  for (const reply of replies) {
    const query = state.nextQuery(0);
    if (query !== null) state.onQueryReply(query, reply, 0);
  }
  t.deepEqual(items, [
    { rev: 1, key: 'a', value: 1 },
    { rev: 3, key: 'b', value: 2 },
    { ready: true, rev: 3 },
  ]);
});
