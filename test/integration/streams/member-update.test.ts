import test from 'ava';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

test('member.update is refused for a running node, and lasts for a stopped one', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const client = cluster.client();
  const listMembers = async () => (await client.members()).members;
  await eventually(async () => (await listMembers()).every(({ incarnation }) => incarnation));
  await eventually(async () => (await client.status()).health?.failuresTolerated === 1);
  const { http: _, ...moved } = await freeAddress(3);
  for (const id of [1, 2, 3]) {
    await t.throwsAsync(client.updateMember({ ...moved, id }), {
      code: 'BAD_REQUEST',
      message: /is running at/,
    });
  }
  await cluster.stop(3);
  await eventually(() => client.updateMember(moved));
  await client.put('a', 1);
  t.like((await listMembers())[2], moved);
});
