import test from 'ava';
import { testCluster } from '../../../lib/testing/index.ts';
import { bank } from '../../unit/machine/bank.ts';

test('the leader and a follower can leave at the same time, and leave() can be called twice', async (t) => {
  const settings = { 'raft.heartbeat': 50, 'raft.election': [600, 1200] };
  const cluster = await testCluster({ size: 4, machine: bank, settings });
  t.teardown(() => cluster.close());
  const leader = await cluster.leader();
  const [follower = leader, ...staying] = cluster.nodes.filter((node) => node !== leader);
  await Promise.all([leader, follower, follower].map((node) => node.leave()));
  const { members } = await (await cluster.leader()).client.members();
  t.deepEqual(
    members.map(({ id }) => id),
    staying.map(({ id }) => id),
  );
});
