import test from 'ava';
import { Publisher } from 'zeromq';
import { connect } from '../../../lib/client/client.ts';
import { sleep } from '../../../lib/client/time/clock.ts';
import { eventually } from '../../support/wait.ts';
import { CLOCK, expectError, start, waitForLeaderDiscovery } from './client-fixture.ts';
import {
  FakeNode,
  type FakeRequest,
  FakeStore,
  fakeErrorReply,
  unusedEndpoint,
} from './fake-node.ts';

test('requests go to the leader once its status is known', async (t) => {
  const cluster = await start(t, 3);
  const [one, , three] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
  one.store.leader = 3;
  await waitForLeaderDiscovery(cluster, three);

  await Promise.all([cluster.client.put('a', 1), cluster.client.get('a')]);

  t.deepEqual(
    cluster.nodes.map(({ requests }) => requests.length),
    [0, 0, 2],
  );
});

test('the client trusts the later term when nodes disagree about the leader', async (t) => {
  const cluster = await start(t, 2);
  const [one, two] = cluster.nodes as [FakeNode, FakeNode];
  const status = (term: number, leader: number) => (request: FakeRequest) =>
    request.op === 'status'
      ? { ...new FakeStore().execute(request, leader), term, leader }
      : undefined;
  one.behaviour = status(4, 1);
  two.behaviour = status(5, 2);
  await waitForLeaderDiscovery(cluster, two);

  one.close();
  await one.open();
  await one.nextRequest('status'); // The reconnect triggers a status request.
  await cluster.client.put('a', 1);
  await cluster.client.put('b', 1);

  t.is(two.requests.length, 2);
});

test('the client follows a NOT_LEADER redirect to a node that it did not know', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  const leader = { id: 2, client: two.endpoint };
  one.behaviour = ({ op }) =>
    op === 'status' ? undefined : fakeErrorReply('NOT_LEADER', 'no', leader);

  await client.put('a', 1);
  await client.put('b', 1);

  t.is(two.requests.length, 2);
});

test('a NOT_LEADER redirect clears the cooldown of the node that it names', async (t) => {
  const cluster = await start(t, 3);
  const [one, two] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
  await Promise.all(cluster.nodes.map((node) => node.nextRequest('status')));
  await waitForLeaderDiscovery(cluster);
  const redirectOnce = (from: FakeNode, to: FakeNode): void => {
    from.behaviour = ({ op }) => {
      if (op !== 'put' || from.requests.length > 1) return undefined;
      from.store.leader = to.id;
      return fakeErrorReply('NOT_LEADER', 'not the leader', { id: to.id, client: to.endpoint });
    };
  };
  // Node 1 enters a cooldown when it redirects. If that cooldown outlasted the redirect back to
  // node 1, the client would prefer node 3.
  redirectOnce(one, two);
  redirectOnce(two, one);

  await cluster.client.put('a', 1);

  t.deepEqual(
    cluster.nodes.map(({ requests }) => requests.length),
    [2, 1, 0],
  );
});

test('a client with follow: false ignores redirects to other endpoints', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1, follow: false });
  await client.get('a'); // Connect before the timeout starts.
  const [one, two] = nodes as [FakeNode, FakeNode];
  const leader = { id: 2, client: two.endpoint };
  one.behaviour = ({ op }) =>
    op === 'put' ? fakeErrorReply('NOT_LEADER', 'no', leader) : undefined;

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 300 }));

  t.like(error, { code: 'NOT_LEADER', outcome: 'rejected', leader });
  t.is(two.requests.length, 0);
});

test('the client backs off when two nodes redirect to each other', async (t) => {
  const { nodes, client } = await start(t, 2);
  await client.get('a'); // Connect before the timeout starts.
  const [one, two] = nodes as [FakeNode, FakeNode];
  const redirectTo = (id: number, client: string) => (request: { op: string }) =>
    request.op === 'put'
      ? fakeErrorReply('NOT_LEADER', 'ask the other', { id, client })
      : undefined;
  one.behaviour = redirectTo(2, two.endpoint);
  two.behaviour = redirectTo(1, one.endpoint);

  const error = await expectError(t, client.put('a', 1, { timeoutMs: 500 }));

  t.is(error?.code, 'NOT_LEADER');
  t.true(one.requests.length + two.requests.length < 12);
});

test('the client ignores a redirect to an invalid endpoint', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  const leader = { id: 2, client: 'nonsense' };
  let rejections = 0;
  node.behaviour = ({ op }) =>
    op === 'put' && rejections++ < 1 ? fakeErrorReply('NOT_LEADER', 'no', leader) : undefined;

  t.like(await client.put('a', 1), { rev: 1 });
});

test('a write without a session fails as unknown and is not resent when its connection is lost', async (t) => {
  const cluster = await start(t, 3);
  const [one] = cluster.nodes as [FakeNode];
  await waitForLeaderDiscovery(cluster);
  one.behaviour = ({ op }) => (op === 'put' ? 'die' : undefined);

  const error = await expectError(t, cluster.client.put('a', 1));

  t.like(error, { code: 'CONNECTION_LOST', outcome: 'unknown' });
  t.is(cluster.nodes.flatMap(({ requests }) => requests).length, 1);
});

test('a read is retried on another node when its connection is lost', async (t) => {
  const cluster = await start(t, 3);
  const [one] = cluster.nodes as [FakeNode];
  await waitForLeaderDiscovery(cluster);
  one.behaviour = ({ op }) => (op === 'get' ? 'die' : undefined);

  t.like(await cluster.client.get('a'), { found: false });
});

test('the client reconnects to a restarted node', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  await client.put('a', 1);

  node.close();
  const put = client.put('b', 1).catch(() => client.put('b', 1)); // The first attempt may be lost.
  await node.open();

  t.like(await put, { rev: 2 });
});

test('the client fails over from an unresponsive node and resends reads but not writes', async (t) => {
  const cluster = await start(t, 2, { silenceMs: 100, timeoutMs: 3000 });
  const [one, two] = cluster.nodes as [FakeNode, FakeNode];
  await waitForLeaderDiscovery(cluster);
  one.behaviour = () => 'silent';

  const write = expectError(t, cluster.client.put('a', 1, { timeoutMs: 900 }));
  const read = await cluster.client.get('a');
  const later = await cluster.client.put('b', 1);

  t.like(read, { found: false });
  t.like(later, { rev: 1 });
  t.like(await write, { code: 'TIMEOUT', outcome: 'unknown' });
  t.is(two.requests.length, 2);
});

test('the client uses an unresponsive node again once it replies', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 50 });
  const [node] = nodes as [FakeNode];
  await client.put('a', 1);
  node.behaviour = () => 'silent';
  await expectError(t, client.put('b', 1, { timeoutMs: 200 }));

  const put = client.put('c', 1);
  node.behaviour = () => undefined;

  t.like(await put, { rev: 2 });
});

test('the client redials a port with the wrong socket type until a node listens there', async (t) => {
  const publisher = new Publisher();
  await publisher.bind(await unusedEndpoint());
  const endpoint = publisher.lastEndpoint ?? '';
  const handshakeFailed = new Promise((resolve) => {
    publisher.events.on('handshake:error:protocol', resolve);
    publisher.events.on('disconnect', resolve);
  });
  const client = connect({ endpoints: [endpoint] });
  const node = new FakeNode(1, new FakeStore());
  t.teardown(async () => {
    await client.close();
    node.close();
  });

  const put = client.put('a', 1);
  await handshakeFailed;
  publisher.close();
  node.endpoint = endpoint;
  await node.open();

  t.like(await put, { rev: 1 });
});

test('a client at its pending limit still detects an unresponsive node', async (t) => {
  const key = 'a'.repeat(900);
  const limits = { pendingMax: 1, pendingBytesMax: 930 };
  const cluster = await start(t, 2, { silenceMs: 50, timeoutMs: 2000, ...limits });
  await waitForLeaderDiscovery(cluster);
  const [one] = cluster.nodes as [FakeNode];
  one.behaviour = () => 'silent';
  t.like(await cluster.client.get(key), { found: false });
});

test('large requests to a busy node are throttled and not resent', async (t) => {
  const cluster = await start(t, 2, { silenceMs: 100, session: true });
  await waitForLeaderDiscovery(cluster);
  const [one, two] = cluster.nodes as [FakeNode, FakeNode];
  const held: number[] = [];
  const polled = new Promise<void>((resolve) => {
    one.behaviour = ({ op, id, findMark }) => {
      if (findMark !== undefined) return undefined;
      if (op === 'put') held.push(id);
      // A poll on the main connection waits behind the writes.
      else if (held.length === 4) resolve();
      else return undefined;
      return 'silent';
    };
  });
  const value = Buffer.alloc(1024 * 1024 - 100);

  const puts = Array.from({ length: 8 }, (_, i) => cluster.client.put(`k${i}`, value));
  await polled;
  await sleep(CLOCK, 300); // Longer than silenceMs.
  t.is(held.length, 4);
  t.is(two.requests.length, 0);
  one.behaviour = () => undefined;
  for (const id of held) one.send({ id, ok: true, rev: 1, index: 1 });

  await Promise.all(puts);
  t.is(one.requests.length, 8);
  t.is(two.requests.length, 0);
});

test('a write to a silent leader moves to its successor without a node timeout', async (t) => {
  const cluster = await start(t, 3, { silenceMs: 60_000, timeoutMs: 20_000, session: true });
  const [one, two] = cluster.nodes as [FakeNode, FakeNode];
  await waitForLeaderDiscovery(cluster);
  await cluster.client.put('a', 1);
  one.behaviour = () => 'silent';
  const sent = one.nextRequest('put');
  const put = cluster.client.put('a', 2);
  await sent;
  Object.assign(one.store, { term: 2, leader: 2 });

  t.like(await put, { rev: 2 });
  t.like(two.requests, [{ op: 'put', value: 2 }]);
});

test('a write that is rejected for lack of space is not retried', async (t) => {
  const { nodes, client } = await start(t, 2, { session: true });
  for (const node of nodes)
    node.behaviour = ({ op }) => (op === 'put' ? fakeErrorReply('NO_SPACE') : undefined);

  const error = await expectError(t, client.put('a', 1));

  t.like(error, { code: 'NO_SPACE', outcome: 'rejected' });
  t.is(nodes.flatMap(({ requests }) => requests).filter(({ op }) => op === 'put').length, 1);
});

test('a client avoids its only seed from its shutdown until it has caught up', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  const members = nodes.map(({ id, endpoint }) => ({ id, client: endpoint, role: 'voter' }));
  let check: string | null = 'stop';
  one.store.leader = 2;
  one.behaviour = (request) => {
    if (request.op === 'members') return { ok: true, members, index: 1 };
    if (request.op !== 'status') return undefined;
    const health = { problems: check === null ? [] : [{ node: 1, check }] };
    return { ...one.store.execute(request, 1), membersIndex: 1, health };
  };
  const findServing = async (): Promise<number> => (await client.status()).node;
  await eventually(async () => (await findServing()) === two.id);

  check = 'database';
  one.close();
  await one.open();
  await one.nextRequest('status');
  for (let i = 0; i < 5; i += 1) t.is(await findServing(), two.id);

  check = null;
  await eventually(async () => (await findServing()) === one.id);
});

test('a node that is connected but does not answer is reported as slow', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [one] = nodes as [FakeNode];
  one.behaviour = () => 'silent';
  await one.nextRequest('status');
  await t.throwsAsync(client.status({ timeoutMs: 20 }), { message: /slow, frozen or cut off/ });
});
