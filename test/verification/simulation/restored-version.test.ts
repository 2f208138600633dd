import test from 'ava';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { ScriptedCluster } from '../../sim/scenarios/cluster.ts';

/** Starts a cluster as if from the backup of an empty database at version 3, and waits for a leader. */
async function startRestored() {
  const cluster = new ScriptedCluster(3, { seed: 1 });
  for (const id of cluster.ids) cluster.node(id).setup = { restoredAt: Date.UTC(2027) };
  cluster.sim.checker.startAtVersion(NEWEST_VERSION);
  cluster.start(...cluster.ids);
  return { cluster, leader: await cluster.leader() };
}

test('a write that is newer than the backup can be retried until the database has the version', async (t) => {
  const { cluster, leader } = await startRestored();
  const increment = { op: 'increment', key: 'n' };
  t.like(await cluster.request(leader, increment), { kind: 'rejected', code: 'NOT_READY' });
  await cluster.run(500);
  t.like(await cluster.request(leader, increment), { kind: 'ok', reply: { value: 1 } });
  t.notThrows(() => cluster.checkHistory());
});

test("a write that the backup's version has is accepted before the cluster ID is assigned", async (t) => {
  const { cluster, leader } = await startRestored();
  t.like(await cluster.request(leader, { op: 'put', key: 'a', value: 1 }), { kind: 'ok' });
  const first = cluster.sim.committed.find(({ ask, history }) => ask ?? history);
  t.like(first, { ask: { op: 'put' } });
});
