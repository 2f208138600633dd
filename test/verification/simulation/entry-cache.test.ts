import test from 'ava';
import type { NodeId } from '../../../lib/raft/types.ts';
import { startCluster } from '../../sim/scenarios/scenario.ts';

const PUT = { op: 'put', key: 'large', value: 'x'.repeat(3000) };
const settings = { messageBytesMax: 4000, windowBytesMax: 1 << 20 };

test('a new leader serves a lagging follower the entries that it has released', async (t) => {
  const { cluster, healed, leader, followers } = await startCluster(3, 1, { settings });
  const [lagging, current] = followers as [NodeId, NodeId];
  const cachedBytes = (id: NodeId): number => {
    const log = cluster.node(id).state?.log;
    return log?.cachedBytes(0, log.last.index) ?? Number.NaN;
  };
  cluster.crash(lagging);
  for (let i = 0; i < 20; i += 1) await cluster.replicate(2, PUT);
  t.true(cachedBytes(leader) > 20 * PUT.value.length);
  t.true(cachedBytes(current) <= 2 * settings.messageBytesMax);

  cluster.crash(leader);
  cluster.start(lagging);
  await cluster.replicate(2, PUT);
  cluster.start(leader);
  await healed.checkDatabasesEqual();
  await cluster.replicate(3, PUT);
  for (const id of cluster.ids) t.true(cachedBytes(id) <= 2 * settings.messageBytesMax);
  t.notThrows(() => cluster.checkHistory());
});
