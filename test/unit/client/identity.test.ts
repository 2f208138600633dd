import test from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { expectError, start, waitForLeaderDiscovery } from './client-fixture.ts';
import { FakeNode, type FakeRequest, FakeStore } from './fake-node.ts';

/** Nodes of another cluster, or history, that listen where these did. */
async function replace(
  nodes: readonly FakeNode[],
  cluster: { readonly name?: string; readonly history?: number },
): Promise<FakeNode[]> {
  const store = new FakeStore();
  store.cluster = cluster.name ?? 'fake';
  store.history = cluster.history;
  store.term = 99; // it has had more leaders than ours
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

    const [stranger] = (await replace([one], cluster)) as [FakeNode];
    t.teardown(() => stranger.close());
    await stranger.nextRequest('status');
    await Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`k${i}`, i)));
    two.close();
    const { found } = await client.get('k1');

    t.true(found);
    t.deepEqual(stranger.requests, []);
  },
  title: (whose) => `an address that was given to ${whose} is asked nothing, also when others go`,
});

test('another cluster', address, { name: 'another' });
test('another history of the cluster', address, { history: 6 });
test('a cluster without a history', address, {});

test('when all nodes are of another history, requests and watches fail at once and say so', async (t) => {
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
  t.regex(error?.message ?? '', /belongs to .*history 5, and at .*history 6.*connect anew/);
  t.deepEqual(
    others.flatMap(({ requests }) => requests),
    [],
  );
  const anew = connect({ endpoints: others.map(({ endpoint }) => endpoint) });
  t.teardown(() => anew.close());
  t.like(await anew.put('b', 1), { rev: 1 });
});

test('a client may be told of which history it has something', async (t) => {
  const { nodes } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 6;
  const client = connect({ endpoints: [node.endpoint], history: 5 });
  t.teardown(() => client.close());
  t.is((await expectError(t, client.get('a')))?.code, 'OTHER_HISTORY');
});

test('a node that has yet to learn its history is asked once it has', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  await client.get('a');

  const [late] = (await replace([node], {})) as [FakeNode];
  t.teardown(() => late.close());
  const put = client.put('a', 1);
  await late.nextRequest('status');
  await late.nextRequest('status');
  t.deepEqual(late.requests, []);
  late.store.history = 5;

  t.like(await put, { rev: 1 });
});

test('a cluster that gets its history while a client is there is known by it from then on', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 20 });
  const [node] = nodes as [FakeNode];
  await client.get('a');
  node.store.history = 5;
  while (node.requests.at(-1)?.['history'] !== 5) await client.put('a', 1);

  const [other] = await replace([node], { history: 6 });
  t.teardown(() => other?.close());

  t.is((await expectError(t, client.get('a')))?.code, 'OTHER_HISTORY');
});

test('requests name the history if they would mean something else in another one', async (t) => {
  const { nodes } = await start(t, 1);
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  const asked: FakeRequest[] = [];
  node.behaviour = (request) => {
    asked.push(request);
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

  const named = asked.filter(({ op }) => op !== 'status').map(({ op, history }) => [op, history]);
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

test('a client that nobody uses asks nothing', async (t) => {
  const { nodes, client } = await start(t, 3, { silenceMs: 10 });
  for (const { store } of nodes) store.history = 5;
  await client.get('a');
  let asked = 0;
  for (const node of nodes) {
    node.behaviour = () => {
      asked += 1;
      return undefined;
    };
  }
  await new Promise((resolve) => setTimeout(resolve, 300)); // that nothing comes cannot be awaited
  t.true(asked <= 6, `asked ${asked} times`);
});

test('a write that names a history itself is refused in another one, also if it waits for a session', async (t) => {
  const { nodes, client } = await start(t, 1, { session: true });
  const [node] = nodes as [FakeNode];
  node.store.history = 5;
  await client.get('a'); // the connection may take longer than the write is given
  const write = { key: 'a', value: 1, history: 4 };
  const error = await expectError(t, client.request('put', write, { timeoutMs: 500 }));
  t.like(error, { code: 'OTHER_HISTORY', outcome: 'rejected' });
  t.is(node.store.cells.size, 0);
});
