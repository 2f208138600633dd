import test from 'ava';
import {
  type ClientFixture,
  expectError,
  start,
  waitForLeaderDiscovery,
} from './client-fixture.ts';
import { type FakeNode, type FakeReply, fakeErrorReply } from './fake-node.ts';

/** Starts a client with sessions enabled, and waits until it knows that node 1 is the leader. */
async function startWithSession(
  t: Parameters<typeof start>[0],
  count = 3,
  silenceMs = 5000,
): Promise<ClientFixture> {
  const cluster = await start(t, count, { session: true, silenceMs });
  await waitForLeaderDiscovery(cluster);
  return cluster;
}

/** Returns `session/seq` for every put that the nodes received. */
function sessionSeqs(nodes: readonly FakeNode[]): readonly string[] {
  return nodes
    .flatMap(({ requests }) => requests)
    .filter(({ op }) => op === 'put')
    .map(({ session, seq }) => `${session}/${seq}`);
}

test('the first write opens a session, and only writes get sequence numbers', async (t) => {
  const { nodes, client } = await startWithSession(t);

  await Promise.all([client.put('a', 1), client.put('b', 1), client.get('a')]);
  await Promise.all([client.put('c', 1), client.put('d', 1)]);

  t.deepEqual(sessionSeqs(nodes), ['1000/1', '1000/2', '1000/3', '1000/4']);
  const received = nodes.flatMap(({ requests }) => requests);
  t.is(received.find(({ op }) => op === 'get')?.['session'], undefined);
  t.is(received.find(({ seq }) => seq === 3)?.['acked'], 2);
  // `acked` is sent only when it changes.
  t.is(received.find(({ seq }) => seq === 4)?.['acked'], undefined);
});

test('a write that was applied before its connection broke is resent and applied once', async (t) => {
  const { nodes, client } = await startWithSession(t);
  const [one] = nodes as [FakeNode];
  one.behaviour = (request) => {
    if (request.op !== 'put') return undefined;
    one.store.execute(request, 1);
    return 'die';
  };

  t.like(await client.put('a', 1), { rev: 1 });

  t.is(one.store.rev, 1);
  t.deepEqual(sessionSeqs(nodes), ['1000/1', '1000/1']);
});

for (const code of ['LEADERSHIP_LOST', 'TIMEOUT']) {
  test(`a write that fails with ${code} is resent and applied once`, async (t) => {
    const { nodes, client } = await startWithSession(t);
    let rejections = 0;
    for (const node of nodes) {
      node.behaviour = (request) => {
        if (request.op !== 'put' || rejections++ > 2) return undefined;
        node.store.execute(request, node.id);
        return fakeErrorReply(code);
      };
    }

    t.like(await client.put('a', 1), { rev: 1 });

    t.deepEqual(new Set(sessionSeqs(nodes)), new Set(['1000/1']));
    t.is(nodes[0]?.store.rev, 1);
  });
}

test('a write to an unresponsive node is resent to another node', async (t) => {
  const { nodes, client } = await startWithSession(t, 3, 100);
  const [one] = nodes as [FakeNode];
  await client.put('a', 1);
  one.behaviour = () => 'silent';

  t.like(await client.put('b', 1), { rev: 2 });
});

test('a write in doubt times out as unknown even if its last attempt was rejected', async (t) => {
  const { nodes, client } = await startWithSession(t);
  await client.put('first', 1); // Open the session before the timeout starts.
  let attempts = 0;
  for (const node of nodes) {
    node.behaviour = ({ op }) => {
      if (op !== 'put') return undefined;
      return fakeErrorReply(attempts++ === 0 ? 'LEADERSHIP_LOST' : 'NO_LEADER', 'electing');
    };
  }

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 1500 }));

  t.like(error, { code: 'TIMEOUT', outcome: 'unknown' });
  t.regex(error?.message ?? '', /last error: electing/);
});

test('a write in doubt stays unknown after a permanent error', async (t) => {
  const { nodes, client } = await startWithSession(t);
  let attempts = 0;
  for (const node of nodes) {
    node.behaviour = ({ op }) => {
      if (op !== 'put') return undefined;
      return fakeErrorReply(attempts++ === 0 ? 'LEADERSHIP_LOST' : 'TOO_LARGE');
    };
  }

  t.like(await expectError(t, client.put('a', 1)), { code: 'TOO_LARGE', outcome: 'unknown' });
});

test('a write that had no effect moves to a new session when its session has expired', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  const [one] = nodes as [FakeNode];
  await client.put('a', 1);
  one.store.sessions.clear();
  one.store.term = 2;

  t.like(await client.put('b', 1), { rev: 2 });

  t.deepEqual(sessionSeqs(nodes), ['1000/1', '1000/2', '2000/1']);
});

test('a write in doubt fails as unknown when its session has expired', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  const [one] = nodes as [FakeNode];
  await client.put('a', 1);
  let attempts = 0;
  one.behaviour = (request) => {
    if (request.op !== 'put' || attempts++ > 0) return undefined;
    one.store.execute(request, 1);
    one.store.sessions.clear();
    return fakeErrorReply('LEADERSHIP_LOST');
  };

  const error = await expectError(t, client.put('b', 1));

  t.like(error, { code: 'SESSION_EXPIRED', outcome: 'unknown' });
  t.is(one.store.rev, 2);
});

test('a session is renewed while a write is pending, closed when idle, and reopened on demand', async (t) => {
  const { nodes, client } = await start(t, 1, { session: true });
  const [one] = nodes as [FakeNode];
  one.store.ttl = 30;
  one.behaviour = ({ op }) => (op === 'put' ? 'silent' : undefined);
  const put = client.put('a', 1);
  const { id } = await one.nextRequest('put');

  t.like(await one.nextRequest('session.keep'), { session: 1000 });
  one.behaviour = () => undefined;
  one.send({ id, ok: true, rev: 1, index: 1 });
  await put;
  t.like(await one.nextRequest('session.close'), { session: 1000 });
  const opened = one.nextRequest('session.open');
  await client.put('b', 1);
  await opened;
  t.is(one.store.rev, 1);
});

test('closing the client closes its session', async (t) => {
  const { nodes, client } = await start(t, 1, { session: true });
  await client.put('a', 1);
  t.is(nodes[0]?.store.sessions.size, 1);
  await client.close();
  t.is(nodes[0]?.store.sessions.size, 0);
});

test('writes are sent without a session if the cluster does not support sessions', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  const [one] = nodes as [FakeNode];
  one.behaviour = ({ op }) => (op === 'session.open' ? fakeErrorReply('UNKNOWN_OP') : undefined);

  await client.put('a', 1);

  t.deepEqual(sessionSeqs(nodes), ['undefined/undefined']);
});

test('a write is rejected if no session can be opened before its deadline', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  const [one] = nodes as [FakeNode];
  const full: FakeReply = fakeErrorReply('BUSY', 'enough sessions are open');
  one.behaviour = ({ op }) => (op === 'session.open' ? full : undefined);

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.like(error, { outcome: 'rejected' });
  t.is(one.requests.length, 0);
});

test('a write is held back while it is 1024 ahead of an unanswered one', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  const [one] = nodes as [FakeNode];
  await client.put('first', 0);
  const held: number[] = [];
  one.behaviour = ({ op, key, id }) => {
    if (op !== 'put' || key !== 'slow') return undefined;
    held.push(id);
    return 'silent';
  };

  const slow = client.put('slow', 1);
  const quick = Array.from({ length: 1100 }, (_, i) => client.put(`k${i}`, i));
  await Promise.all(quick.slice(0, 1023));
  t.is(Math.max(...one.requests.map(({ seq }) => Number(seq))), 1025);
  one.behaviour = () => undefined;
  one.send({ id: held[0], ok: true, rev: 1, index: 1 });

  await Promise.all([slow, ...quick]);
  t.is(one.store.rev, 1101);
});

test('a raw request keeps its own session and sequence number', async (t) => {
  const { nodes, client } = await startWithSession(t, 1);
  nodes[0]?.store.sessions.add(77);

  await client.request('put', { key: 'a', value: 1, session: 77, seq: 5 });

  t.deepEqual(sessionSeqs(nodes), ['77/5']);
});

test('a write that waits for a session sends the value as it was at submission', async (t) => {
  const { nodes, client } = await startWithSession(t);
  const value = { count: 1 };
  const written = client.put('a', value);
  value.count = 2;
  await written;
  t.deepEqual(nodes[0]?.store.cells.get('a')?.value, { count: 1 });
});
