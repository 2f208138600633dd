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
