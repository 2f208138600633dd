import test from 'ava';
import { ScriptedCluster } from '../../sim/scenarios/cluster.ts';

/** Starts a cluster with one write, and waits until its leader counts every voter. */
async function start(size: number) {
  const cluster = new ScriptedCluster(size);
  cluster.start(...cluster.ids);
  await cluster.replicate(size);
  const leader = await cluster.leader();
  const health = () => cluster.node(leader).peerStatus.current.health;
  const waitForTolerance = (count: number): Promise<void> =>
    cluster.waitFor(() => health()?.failuresTolerated === count, `${count} failures are tolerated`);
  await waitForTolerance((size - 1) / 2);
  return { cluster, leader, health, waitForTolerance };
}

test('a leader does not count a connected follower whose disk stores no entries', async (t) => {
  const { cluster, leader, health, waitForTolerance } = await start(3);
  const stalled = cluster.after(leader);
  cluster.node(stalled).storage.injectFaults({ stalledUntil: cluster.now + 6000 });
  await cluster.request(leader, cluster.command());
  await cluster.run(4000);
  t.like(health(), { failuresTolerated: 0, problems: [{ node: stalled, check: 'replication' }] });
  await waitForTolerance(1);
  t.deepEqual(health()?.problems, []);
});

test('a leader does not count followers with a problem that only they can see', async (t) => {
  const { cluster, leader, health, waitForTolerance } = await start(5);
  const followers = [1, 2].map((steps) => cluster.node(cluster.after(leader, steps)));
  // The handshake replaces these findings within two seconds.
  await cluster.run(100);
  for (const { peerStatus } of followers) {
    peerStatus.update({ conflicts: [{ node: 9, reason: 'cluster' }] });
  }
  await waitForTolerance(0);
  t.deepEqual(health()?.problems, []);
  await waitForTolerance(2);
});
