/** A client whose connection breaks after the node has applied calls that were not awaited. */
import assert from 'node:assert/strict';
import { connect } from 'raftmq';
import { testCluster } from 'raftmq/testing';
import { check, LIMIT_MS, startProxy, times, until } from './support.ts';

const cluster = await testCluster({ size: 1 });
const proxy = await startProxy(cluster.endpoints);
const direct = connect({ endpoints: [...cluster.endpoints], timeoutMs: LIMIT_MS });
const client = connect({ endpoints: [proxy.endpoint], follow: false, timeoutMs: LIMIT_MS });

/** Starts calls, discards their replies until `hasApplied` is true, and closes the connection. */
async function loseReplies<T>(
  start: () => Promise<T>[],
  hasApplied: () => Promise<boolean>,
): Promise<T[]> {
  await client.put('connected', true);
  proxy.dropsReplies = true;
  const results = Promise.all(start());
  await until(hasApplied);
  proxy.disconnect();
  proxy.dropsReplies = false;
  return await results;
}

await check('each get of a counter sees the increment before it, and no later one', async () => {
  const results = await loseReplies<{ value?: unknown }>(
    () => times(20, () => [client.increment('hits', 1), client.get('hits')]).flat(),
    async () => (await direct.get('hits')).found,
  );
  assert.deepEqual(
    results.map(({ value }) => value),
    times(20, (i) => [i + 1, i + 1]).flat(),
  );
  assert.equal((await direct.get('hits')).value, 20);
});

await check('a get returns a large value that the next call has deleted', async () => {
  const sizes = [12_000, 100_000, 500_000];
  await Promise.all(sizes.map((size) => direct.put(`drafts/${size}`, 'x'.repeat(size))));
  const take = async (key: string): Promise<number> => {
    const [{ value }] = await Promise.all([client.get(key), client.delete(key)]);
    return String(value).length;
  };
  const lengths = await loseReplies(
    () => [client.put('sent', true).then(() => 0), ...sizes.map((size) => take(`drafts/${size}`))],
    async () => (await direct.get('sent')).found,
  );
  assert.deepEqual(lengths, [0, ...sizes]);
  assert.deepEqual((await direct.prefix('drafts/')).entries, []);
});

await check('a retried publish still reports which jobs it has added', async () => {
  const results = await loseReplies(
    () => times(60, (i) => client.queue('emails').publish(i, { key: `user/${i % 40}` })),
    async () => (await direct.queue('emails').info())?.ready === 40,
  );
  assert.deepEqual(
    results.map(({ added }) => added),
    times(60, (i) => i < 40),
  );
  assert.equal(new Set(results.map(({ id }) => id)).size, 40);
});

await Promise.all([client.close(), direct.close()]);
proxy.close();
await cluster.close();
