import test from 'ava';
import { eventually } from '../../support/wait.ts';
import { CLOCK, expectError, start } from './client-fixture.ts';
import { FakeNode, fakeCluster, fakeErrorReply, unusedEndpoint } from './fake-node.ts';

type Behaviour = FakeNode['behaviour'];

/** Returns a behavior that reports `members` as the configuration at `index`. */
function reportMembers(
  node: FakeNode,
  members: readonly FakeNode[],
  index: number,
  role?: string,
): Behaviour {
  const list = members.map(({ id, endpoint: client }) => ({ id, client, ...(role && { role }) }));
  return (request) => {
    const { op } = request;
    if (op === 'members') return { ok: true, members: list, joint: false, index, committed: true };
    if (op !== 'status') return undefined;
    return { ...node.store.execute(request, node.id), leader: null, membersIndex: index };
  };
}

async function repeatUntilServedBy(node: FakeNode, request: () => Promise<unknown>): Promise<void> {
  // The client asks for the members on its own, and such a request can arrive at any time.
  const count = () => node.requests.filter(({ op }) => op !== 'members').length;
  const before = count();
  await eventually(async () => {
    await request();
    return count() > before;
  });
}

test('a client keeps working after all of its seed nodes stop', async (t) => {
  const { nodes, client } = await start(t, 3, { known: 2, silenceMs: 50 });
  const [one, two, three] = nodes as [FakeNode, FakeNode, FakeNode];
  for (const node of nodes) node.behaviour = reportMembers(node, nodes, node === one ? 6 : 5);
  await one.nextRequest('members');
  await client.put('a', 1);
  one.close();
  two.close();
  await repeatUntilServedBy(three, () => client.get('a'));
  t.like(await client.get('a'), { ok: true });
});

test('a client with one seed prefers that node, and fails over when it stops', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1, silenceMs: 50 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  for (const node of nodes) node.behaviour = reportMembers(node, nodes, 5);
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

test('a removed member receives no requests', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 2, silenceMs: 50 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  // Without a leader, the client would prefer its first seed.
  one.behaviour = reportMembers(one, nodes, 5);
  two.behaviour = reportMembers(two, [two], 7);
  await Promise.all([one.nextRequest('status'), two.nextRequest('members')]);
  // Replies are ordered, so a later reply means that the membership has been processed.
  await repeatUntilServedBy(two, () => client.get('a'));
  for (let i = 0; i < 10; i += 1) await client.get('later');
  t.false(one.requests.some(({ key }) => key === 'later'));
});

test('a read in flight to a removed member is retried on another node', async (t) => {
  const { nodes, client } = await start(t, 3, { known: 2, silenceMs: 50, timeoutMs: 2000 });
  const [one, two, three] = nodes as [FakeNode, FakeNode, FakeNode];
  const reportWithLeaderThree = (members: readonly FakeNode[], index: number): void => {
    for (const node of nodes) {
      const behaviour = reportMembers(node, members, index);
      node.behaviour = (request) => {
        const reply = behaviour(request);
        return request.op === 'status' && typeof reply === 'object'
          ? { ...reply, leader: 3 }
          : reply;
      };
    }
  };
  reportWithLeaderThree(nodes, 5);
  await repeatUntilServedBy(three, () => client.get('a'));
  reportWithLeaderThree([one, two], 6);
  three.behaviour = () => 'die';
  t.like(await client.get('a'), { found: false });
});

test('a client follows a seed node to its new endpoint', async (t) => {
  // With this long node timeout, only a connect or disconnect triggers a status request.
  const { nodes, client } = await start(t, 2, { silenceMs: 2000, timeoutMs: 2000 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  one.behaviour = reportMembers(one, nodes, 5);
  two.behaviour = reportMembers(two, nodes, 4);
  await Promise.all([one.nextRequest('members'), two.nextRequest('status')]);
  // Replies are ordered. A client that has missed the old address takes the new one for an alias.
  await repeatUntilServedBy(one, () => client.get('a'));
  const moved = await new FakeNode(1, one.store).open();
  t.teardown(() => moved.close());
  for (const node of [two, moved]) node.behaviour = reportMembers(node, [moved, two], 6);
  one.close();
  await moved.nextRequest('status');
  two.close();
  t.like(await client.get('a'), { found: false });
});

test('a client follows a seed node that announces its new endpoint before it moves', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 500 });
  const [one] = nodes as [FakeNode];
  one.behaviour = reportMembers(one, nodes, 5);
  await one.nextRequest('members');
  const moved = await new FakeNode(1, one.store).open();
  t.teardown(() => moved.close());
  await client.get('a');
  for (const node of [one, moved]) node.behaviour = reportMembers(node, [moved], 6);
  await one.nextRequest('members');
  await client.get('a');
  one.close();
  t.like(await client.get('a'), { found: false });
});

test('a seed node that has moved counts as one voter', async (t) => {
  const { nodes, client } = await start(t, 2, { silenceMs: 500 });
  const [one, two] = nodes as [FakeNode, FakeNode];
  const report = (members: readonly FakeNode[], index: number): void => {
    for (const node of [one, ...members])
      node.behaviour = reportMembers(node, members, index, 'voter');
  };
  report(nodes, 5);
  await Promise.race(nodes.map((node) => node.nextRequest('members')));
  await one.nextRequest('status');
  const moved = await new FakeNode(1, one.store).open();
  t.teardown(() => moved.close());
  report([moved, two], 6);
  await moved.nextRequest('status');
  for (let i = 0; i < 2; i += 1) await one.nextRequest('status');
  for (const node of [one, two, moved]) node.close();
  const error = await expectError(t, client.get('a'));
  t.is(error?.message.match(/tcp:/g)?.length, 2);
  t.true(error?.message.includes(moved.endpoint));
});

test('advertised addresses that lead to another cluster do not fail requests', async (t) => {
  const { nodes, client } = await start(t, 1, { silenceMs: 50 });
  const [seed] = nodes as [FakeNode];
  const foreignNodes = await fakeCluster(3);
  t.teardown(() => {
    for (const node of foreignNodes) node.close();
  });
  for (const node of foreignNodes) node.store.cluster = 'other';
  seed.behaviour = reportMembers(seed, foreignNodes, 5);
  await Promise.all(foreignNodes.slice(1).map((node) => node.nextRequest('status')));
  await client.put('a', 1);

  seed.close(); // The tunnel is restarted.
  const error = await expectError(t, client.get('a', { timeoutMs: 200 }));
  await seed.open();

  t.is(error?.code, 'UNREACHABLE');
  t.like(await client.get('a'), { value: 1 });
  t.deepEqual(
    foreignNodes.flatMap(({ requests }) => requests),
    [],
  );
});

test('unreachable advertised addresses are not an outage while a node has a leader', async (t) => {
  const { nodes, client } = await start(t, 1);
  const [seed] = nodes as [FakeNode];
  const endpoints = [seed.endpoint, await unusedEndpoint(), await unusedEndpoint()];
  const members = endpoints.map((client, i) => ({ id: i + 1, role: 'voter', client }));
  // The node is busy for longer than two checks for a quorum take.
  const busyUntilMs = CLOCK.now() + 1200;
  seed.behaviour = (request) => {
    if (request.op === 'members') return { ok: true, members, index: 1 };
    if (request.op === 'status')
      return { ...seed.store.execute(request, 1), uptime: 60_000, membersIndex: 1 };
    return CLOCK.now() < busyUntilMs ? fakeErrorReply('BUSY') : undefined;
  };
  t.like(await client.put('a', 1), { rev: 1 });
});
