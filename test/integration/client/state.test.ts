import test from 'ava';
import { from, lastValueFrom, toArray } from 'rxjs';
import { type Client, type ClientState, connect } from '../../../lib/client/client.ts';
import { start } from './client-fixture.ts';
import { type FakeNode, unusedEndpoint } from './fake-node.ts';

async function reach(client: Client, wanted: ClientState): Promise<void> {
  for await (const state of client.states()) if (state === wanted) return;
}

const OUTAGES: Readonly<Record<string, (node: FakeNode) => () => unknown>> = {
  'are stopped': (node) => {
    node.close();
    return () => node.open();
  },
  'stop replying': (node) => {
    node.behaviour = () => 'silent';
    return () => (node.behaviour = () => undefined);
  },
  'have no leader': ({ store }) => {
    store.leader = null;
    return () => (store.leader = 2);
  },
};

for (const [condition, begin] of Object.entries(OUTAGES)) {
  test(`an idle client is unavailable while its nodes ${condition}`, async (t) => {
    const { nodes, client } = await start(t, 3);
    t.is(client.state, 'connecting');
    await reach(client, 'ready');
    const states = lastValueFrom(from(client.states()).pipe(toArray()));
    const ends = nodes.map(begin);
    await reach(client, 'unavailable');
    t.is(client.state, 'unavailable');
    await ends[1]?.();
    await reach(client, 'ready');
    await client.close();
    t.deepEqual(await states, ['ready', 'unavailable', 'ready', 'closed']);
    t.deepEqual(await lastValueFrom(from(client.states()).pipe(toArray())), ['closed']);
  });
}

test('a client that never reaches a node becomes unavailable', async (t) => {
  const client = connect({ endpoints: [await unusedEndpoint()] });
  t.teardown(() => client.close());
  const states = client.states();
  t.like(
    [await states.next(), await states.next()],
    [{ value: 'connecting' }, { value: 'unavailable' }],
  );
  const waiting = states.next();
  await states.return();
  t.true((await waiting).done);
});

test('a successful write makes a client ready before the next status does', async (t) => {
  const { nodes, client } = await start(t, 1);
  (nodes[0] as FakeNode).store.leader = null;
  await client.put('a', 1);
  t.is(client.state, 'ready');
});
