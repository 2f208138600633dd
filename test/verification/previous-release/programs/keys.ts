/** An application that keeps counters, sessions and settings in keys, and watches them. */
import assert from 'node:assert/strict';
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';
import { check, createDirectory, LIMIT_MS, times, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });
const other = connect({ data, timeoutMs: LIMIT_MS, session: false });

await check('concurrent calls for one key all count, with and without a session', async () => {
  for (const [i, caller] of [client, other].entries()) {
    const key = `visits/${i}`;
    const sums = await Promise.all(times(30, () => caller.increment(key, 1)));
    assert.equal(new Set(sums.map(({ value }) => value)).size, 30);
    await Promise.all(times(5, () => caller.update<number>(key, (sum = 0) => sum + 1)));
    assert.equal((await caller.get(key)).value, 35);
  }
});

await check('a get sees a write that was not awaited, with the value of the call', async () => {
  const cart = { items: 1 };
  const calls = [client.get('cart'), client.put('cart', cart)];
  cart.items = 2;
  assert.deepEqual((await client.get('cart')).value, { items: 1 });
  await Promise.all(calls);
});

await check('an aborted or failed call does not hold up later calls for its key', async () => {
  const signal = AbortSignal.abort();
  await client.put('name', 'ada');
  const calls = [client.get('name', { signal }), client.increment('name', 1)];
  const results = await Promise.allSettled(calls);
  assert.ok(results.every(({ status }) => status === 'rejected'));
  await client.put('name', 'bob');
  assert.equal((await client.get('name')).value, 'bob');
});

await check('a watch for each user gets only the changes of that user', async () => {
  const watches = times(100, (i) => other.watch({ prefix: `users/${i}/` }));
  const seen = times(100, (): unknown[] => []);
  for (const [i, watch] of watches.entries()) watch.subscribe(({ value }) => seen[i]?.push(value));
  await Promise.all(watches.map(({ ready }) => ready));
  await Promise.all(times(200, (i) => client.put(`users/${i}/name`, i)));
  await until(() => seen.every((values) => values.length > 0));
  assert.deepEqual(
    seen,
    times(100, (i) => [i]),
  );
  for (const watch of watches) watch.close();
});

await check('overlapping watches each get their part of a transaction', async () => {
  const keys = ['a/1', 'a/😀/1', 'b/1'];
  const watches = ['', 'a/', 'a/😀'].map((prefix) => other.watch({ prefix }));
  await Promise.all(watches.map(({ ready }) => ready));
  const then = keys.map((key) => ({ op: 'put', key, value: 1 }) as const);
  await client.txn({ then });
  const parts: string[][] = [];
  for (const watch of watches) {
    for await (const batch of watch.batches()) {
      parts.push(batch.map(({ key }) => key));
      break;
    }
  }
  assert.deepEqual(parts, [keys, ['a/1', 'a/😀/1'], ['a/😀/1']]);
});

await check('the revision of a quiet watch advances, so it can be resumed', async () => {
  const watch = other.watch({ prefix: 'quiet/' });
  watch.subscribe(() => {});
  await watch.ready;
  const { rev } = await client.put('busy', 1);
  await until(() => Number(watch.rev) >= rev);
  watch.close();
});

await check('a mirror drops a key that expires on an idle node', async () => {
  await client.put('sessions/7', 'ada');
  const sessions = await other.mirror('sessions/');
  assert.equal(sessions.get('sessions/7'), 'ada');
  await client.expire('sessions/7', 200);
  await until(() => sessions.size === 0);
  sessions.close();
});

await check('a subscriber gets the messages of a channel in order', async () => {
  const seen: unknown[] = [];
  const subscription = other.channel('news').subscribe();
  subscription.subscribe((message) => seen.push(message));
  await subscription.ready;
  await Promise.all(times(50, (i) => client.channel('news').send(i)));
  await until(() => seen.length >= 50);
  assert.deepEqual(seen, times(50, Number));
});

await Promise.all([client.close(), other.close()]);
await node.stop();
