import test from 'ava';
import { start } from './client-fixture.ts';
import { FakeNode } from './fake-node.ts';

type Behaviour = FakeNode['behaviour'];

/** Answers as a member that knows of these members, by the configuration at `index`. */
function knows(node: FakeNode, members: readonly FakeNode[], index: number): Behaviour {
  const list = members.map(({ id, endpoint: client }) => ({ id, client }));
  return ({ op }) => {
    if (op === 'members') return { ok: true, members: list, joint: false, index, committed: true };
    if (op !== 'status') return undefined;
    return { ok: true, cluster: 'fake', node: node.id, term: 1, leader: null, membersIndex: index };
  };
}

async function askedUntil(from: FakeNode, ask: () => Promise<unknown>): Promise<void> {
  for (const before = from.requests.length; from.requests.length === before; ) await ask();
}

test('a client survives the end of all nodes that it was started with', async (t) => {
  const { nodes, client } = await start(t, 3, { known: 2, silenceMs: 50 });
  const [one, two, three] = nodes as [FakeNode, FakeNode, FakeNode];
  for (const node of nodes) node.behaviour = knows(node, nodes, node === one ? 6 : 5);
  await one.nextRequest('members');
  await client.put('a', 1);
  one.close();
  two.close();
  await askedUntil(three, () => client.get('a'));
  t.pass();
});

test('a client of one node stays with it as long as it is there, and finds others when it is gone', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1, silenceMs: 50 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  for (const node of nodes) node.behaviour = knows(node, nodes, 5);
  await two.nextRequest('status');
  for (let i = 0; i < 10; i += 1) await client.get('a');
  t.deepEqual(
    two.requests.filter(({ op }) => op === 'get'),
    [],
  );
  one.close();
  await client.get('a');
  t.is(two.requests.filter(({ op }) => op === 'get').length, 1);
});

test('what is no member any more is asked nothing', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 2, silenceMs: 50 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  one.behaviour = knows(one, [one], 7);
  two.behaviour = knows(two, nodes, 5);
  await one.nextRequest('members');
  // what one says after its members is heard after them
  await askedUntil(one, () => client.get('a'));
  const before = two.requests.length;
  for (let i = 0; i < 10; i += 1) await client.get('a');
  t.is(two.requests.length, before);
});

test('what a member was asked that goes is asked of another one at once', async (t) => {
  const { nodes, client } = await start(t, 3, { known: 2, silenceMs: 50, timeoutMs: 2000 });
  const [one, two, three] = nodes as [FakeNode, FakeNode, FakeNode];
  const leads = (members: readonly FakeNode[], index: number): void => {
    for (const node of nodes) {
      const says = knows(node, members, index);
      node.behaviour = (request) => {
        const said = says(request);
        return request.op === 'status' && typeof said === 'object' ? { ...said, leader: 3 } : said;
      };
    }
  };
  leads(nodes, 5);
  await askedUntil(three, () => client.get('a'));
  leads([one, two], 6);
  three.behaviour = () => 'die';
  t.like(await client.get('a'), { found: false });
});

test('a client follows the nodes that it was given when they move', async (t) => {
  // so long that it asks them anew only because a connection comes or goes
  const { nodes, client } = await start(t, 2, { silenceMs: 2000, timeoutMs: 2000 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  one.behaviour = knows(one, nodes, 5);
  two.behaviour = knows(two, nodes, 4);
  await Promise.all([one.nextRequest('members'), two.nextRequest('status')]);
  const moved = await new FakeNode(1, one.store).open();
  t.teardown(() => moved.close());
  for (const node of [two, moved]) node.behaviour = knows(node, [moved, two], 6);
  one.close();
  await moved.nextRequest('status');
  two.close();
  t.like(await client.get('a'), { found: false });
});
