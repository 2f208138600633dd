import test from 'ava';
import { Client, connect } from '../../../lib/client/client.ts';
import type { NodeSocket, Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { eventually } from '../../support/wait.ts';
import { expectError, start, waitForLeaderDiscovery } from './client-fixture.ts';
import { FakeNode, type FakeRequest, FakeStore, fakeCluster } from './fake-node.ts';

/** Replaces the nodes with nodes of another cluster at the same endpoints. */
async function replace(
  nodes: readonly FakeNode[],
  cluster: { readonly name?: string; readonly history?: number },
): Promise<FakeNode[]> {
  const store = new FakeStore();
  store.cluster = cluster.name ?? 'fake';
  store.history = cluster.history;
  store.term = 99; // The higher term must not make the client prefer these nodes.
  return Promise.all(
    nodes.map((node) => {
      const other = new FakeNode(node.id, store);
      other.endpoint = node.endpoint;
      node.close();
      return other.open();
    }),
  );
}

const address = test.macro({
  async exec(t, cluster: { name?: string; history?: number }) {
    const { nodes, client } = await start(t, 3, { follow: false });
    const [one, two] = nodes as [FakeNode, FakeNode];
    one.store.history = 5;
    one.store.leader = 2;
    await waitForLeaderDiscovery({ nodes, client }, two);

    const [foreign] = (await replace([one], cluster)) as [FakeNode];
    t.teardown(() => foreign.close());
    await foreign.nextRequest('status');
    await Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`k${i}`, i)));
    two.close();
    const { found } = await client.get('k1');

    t.true(found);
    t.deepEqual(foreign.requests, []);
  },
  title: (whose) =>
    `the client sends no requests to an address taken over by ${whose}, even during failover`,
});

test('a cluster with another name', address, { name: 'another' });
test('a cluster with another ID', address, { history: 6 });
test('a cluster without an ID', address, {});

test('requests and watches fail early with OTHER_HISTORY when all nodes have another cluster ID', async (t) => {
  const { nodes, client } = await start(t, 3, { timeoutMs: 60_000, session: true });
  for (const { store } of nodes) store.history = 5;
  await client.put('a', 1);
  const watch = client.watch();
  await watch.ready;

  const others = await replace(nodes, { history: 6 });
  t.teardown(() => others.map((node) => node.close()));

  const expected = { code: 'OTHER_HISTORY', outcome: 'rejected' };
  t.like(await expectError(t, watch.next()), expected);
  const error = await expectError(t, client.put('b', 1));
  t.like(error, expected);
  t.regex(error?.message ?? '', /expects .*with ID 5, but found .*with ID 6 at .*connect again/);
  t.regex(error?.message ?? '', /Check the endpoints, and the options cluster and history/);
  t.deepEqual(
    others.flatMap(({ requests }) => requests),
    [],
  );
  const newClient = connect({ endpoints: others.map(({ endpoint }) => endpoint) });
  t.teardown(() => newClient.close());
  t.like(await newClient.put('b', 1), { rev: 1 });
});

test('the history option rejects a cluster with a different ID', async (t) => {
  const { nodes } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 6;
  const client = connect({ endpoints: [node.endpoint], history: 5 });
  t.teardown(() => client.close());
  t.is((await expectError(t, client.get('a')))?.code, 'OTHER_HISTORY');
});

test('a node receives no requests until it has learned the cluster ID', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  await client.get('a');

  const [late] = (await replace([node], {})) as [FakeNode];
  t.teardown(() => late.close());
  // A write that left before the client noticed the replacement would fail with its connection.
  await late.nextRequest('status');
  const put = client.put('a', 1);
  await late.nextRequest('status');
  await late.nextRequest('status');
  t.deepEqual(late.requests, []);
  late.store.history = 5;

  t.like(await put, { rev: 1 });
});

test('a client adopts a cluster ID that is committed after it connected', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 20 });
  const [node] = nodes as [FakeNode];
  await client.get('a');
  node.store.history = 5;
  await eventually(async () => {
    await client.put('a', 1);
    return node.requests.at(-1)?.['history'] === 5;
  });

  const [other] = await replace([node], { history: 6 });
  t.teardown(() => other?.close());

  t.is((await expectError(t, client.get('a')))?.code, 'OTHER_HISTORY');
});

test('requests carry the cluster ID only if they would mean something else in another cluster', async (t) => {
  const { nodes } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  const received: FakeRequest[] = [];
  node.behaviour = (request) => {
    received.push(request);
    return undefined;
  };
  const endpoints = [node.endpoint];
  const clients = [connect({ endpoints }), connect({ endpoints, session: false })] as const;
  t.teardown(() => Promise.all(clients.map((client) => client.close())));
  for (const client of clients) {
    await client.get('a');
    await client.get('a', { atLeast: 0 });
    await client.put('a', 1);
    await client.changes(0);
  }

  const named = received
    .filter(({ op }) => op !== 'status')
    .map(({ op, history }) => [op, history]);
  t.deepEqual(named, [
    ['get', undefined],
    ['get', 5],
    ['session.open', 5],
    ['put', undefined],
    ['changes', 5],
    ['get', undefined],
    ['get', 5],
    ['put', 5],
    ['changes', 5],
  ]);
});

test('an idle client stops polling', async (t) => {
  const nodes = await fakeCluster(3);
  for (const { store } of nodes) store.history = 5;
  // With real timers, a busy host would exceed `silenceMs`, and the client would rightly poll again.
  const { now, after, advance } = manualClock();
  const sockets: NodeSocket[] = [];
  let [sent, unanswered] = [0, 0];
  const platform: Platform = {
    ...SYSTEM_PLATFORM,
    clock: { ...SYSTEM_PLATFORM.clock, now, after },
    dialNode: (strategy, listener) => {
      const onMessage = (frames: readonly Buffer[]) => {
        unanswered -= frames.flatMap(splitMaps).length;
        listener.onMessage(frames);
      };
      const socket = SYSTEM_PLATFORM.dialNode(strategy, { ...listener, onMessage });
      const { send } = socket;
      socket.send = (frames) => {
        const count = frames.flatMap(splitMaps).length;
        sent += count;
        unanswered += count;
        return send(frames);
      };
      sockets.push(socket);
      return socket;
    },
  };
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const client = new Client({ endpoints, session: false, silenceMs: 10 }, platform);
  t.teardown(() => Promise.all([client.close(), ...nodes.map((node) => node.close())]));
  const settle = () => eventually(() => sockets.every(({ up }) => up) && unanswered === 0);
  await client.get('a');
  await settle();

  sent = 0;
  for (let elapsedMs = 0; elapsedMs < 300; elapsedMs += 10) {
    advance(10);
    await settle();
  }

  t.is(sent, 1, 'the first poll after the request finds the client idle');
});

test('a write with an explicit cluster ID keeps it while waiting for a session', async (t) => {
  const { nodes, client } = await start(t, 1, { session: true });
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  const write = { key: 'a', value: 1, history: 4 };
  const controller = new AbortController();
  const { signal } = controller;
  const failed = expectError(t, client.request('put', write, { timeoutMs: 60_000, signal }));
  // The client resends the write after OTHER_HISTORY, until its deadline.
  await eventually(() => node.requests.filter(({ op }) => op === 'put').length > 1);
  controller.abort();
  await failed;
  const puts = node.requests.filter(({ op }) => op === 'put');
  t.true(puts.every(({ history, session }) => history === 4 && session !== undefined));
  t.is(node.store.cells.size, 0);
});
