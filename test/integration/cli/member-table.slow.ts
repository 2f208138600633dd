import test from 'ava';
import { formatMemberTable } from '../../../lib/cli/member-table.ts';
import { start } from '../client/client-fixture.ts';
import { type FakeNode, unusedEndpoint } from '../client/fake-node.ts';

test('the table of members waits for a distant node, and reports one that is down', async (t) => {
  const { nodes, client } = await start(t, 2, { known: 1, follow: false });
  const [near, far] = nodes as [FakeNode, FakeNode];
  const endpoints = [near.endpoint, far.endpoint, await unusedEndpoint()];
  const members = endpoints.map((client, i) => ({ id: i + 1, role: 'voter', client }));
  const progress = { last: 1, commit: 1, applied: 1, members: [1, 2, 3], differing: [] };
  near.behaviour = (request) =>
    request.op === 'members'
      ? { ok: true, members, index: 1 }
      : { ...near.store.execute(request, 1), ...progress };
  far.behaviour = (request) => {
    if ('findMark' in request) return 'silent';
    setTimeout(
      () => far.send({ id: request.id, ...far.store.execute(request, 2), ...progress }),
      700,
    );
    return 'silent';
  };

  const table = await formatMemberTable(client, { endpoints: [near.endpoint], connection: {} });

  t.regex(table, /2 +voter +follows 1/);
  t.regex(table, /3 +voter +does not answer/);
});

test('the table of members shows a new node that is receiving a snapshot, but none of another cluster', async (t) => {
  const { nodes, client } = await start(t, 3, { known: 1, follow: false });
  const members = nodes.map(({ endpoint }, i) => ({
    id: i + 1,
    role: 'learner',
    client: endpoint,
  }));
  const snapshots = { sending: [], receiving: { from: 1, index: 9, bytes: 1000, done: 259 } };
  const statuses = [{ history: 7 }, { snapshots }, { history: 8, snapshots }];
  for (const [i, node] of nodes.entries()) {
    node.behaviour = (request) =>
      request.op === 'members'
        ? { ok: true, members, index: 1 }
        : { ...node.store.execute(request, i + 1), last: 0, applied: 0, ...statuses[i] };
  }

  const table = await formatMemberTable(client, { endpoints: [], connection: {} });

  t.regex(table, /2 +learner +receiving a snapshot \(25%\)/);
  t.regex(table, /3 +learner +does not answer/);
});
