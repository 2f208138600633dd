// biome-ignore-all lint/suspicious/noThenProperty: these are the branches of transactions.
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { expectError, start } from './client-fixture.ts';

/** Each write finds the value 1, and leaves the value beside it. */
const WRITES: [(client: Client) => Promise<unknown>, unknown][] = [
  [(client) => client.put('a/b', 2, { ttlMs: 600_000 }), 2],
  [(client) => client.put('a/b', 2), 2],
  [(client) => client.request('put', { key: 'a/b', value: 2 }), 2],
  [(client) => client.increment('a/b'), 2],
  [(client) => client.cas('a/b', { value: 1 }, 2), 2],
  [(client) => client.txn({ then: [{ op: 'put', key: 'a/b', value: 2 }] }), 2],
  [(client) => client.delete('a/b'), undefined],
  [(client) => client.deleteRange('a/b', 'a/c'), undefined],
  [(client) => client.deletePrefix('a/', { atomic: false }), undefined],
];

test('a get sees each kind of write that the client has started before it', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const [other, client] = [cluster.client(), cluster.client()];
  for (const [write, expected] of WRITES) {
    await other.put('a/b', 1);
    const [, { value }] = await Promise.all([write(client), client.get('a/b')]);
    t.is(value, expected, String(write));
  }
});

test('an unanswered write holds only linearizable gets of its key, which say so', async (t) => {
  const { nodes, client } = await start(t, 1);
  for (const node of nodes) node.behaviour = ({ value }) => (value === 1 ? 'silent' : undefined);
  const abort = new AbortController();
  const write = expectError(t, client.put('a', 1, { signal: abort.signal }));
  const held = client.get('a');
  await Promise.all([client.get('b'), client.get('a', { read: 'stale' }), client.put('a', 2)]);
  const error = await expectError(t, client.get('a', { timeoutMs: 1 }));
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
  t.regex(String(error?.message), /an earlier write of the same key/);
  abort.abort();
  await write;
  t.is((await held).value, 2);
});
