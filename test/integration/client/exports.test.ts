import test from 'ava';
import { Client, ConfigError, connect, RaftmqError, Raw } from '../../../lib/client/client.ts';
import { start } from './client-fixture.ts';
import type { FakeNode } from './fake-node.ts';

test('raftmq exports every released class and function', (t) => {
  for (const exported of [Client, ConfigError, RaftmqError, Raw, connect]) {
    t.is(typeof exported, 'function');
  }
});

test('the deprecated keepLease sends the same request as renewLease', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.behaviour = ({ op }) => (op === 'lease.keep' ? { ok: true, lease: 7, ttl: 500 } : undefined);
  t.like(await client.renewLease(7, { timeoutMs: 4000 }), { lease: 7, ttl: 500 });
  t.like(await client.keepLease(7, { timeoutMs: 4000 }), { lease: 7, ttl: 500 });
  const request = { op: 'lease.keep', lease: 7, timeout: 4000 };
  t.like(node.requests, [request, request]);
});
