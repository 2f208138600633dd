import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import { ELECTION_MS, ELECTION_MS_MAX, type ScriptedCluster } from '../cluster.ts';
import { checkLeaderStays, expect, type Scenario, startCluster } from '../scenario.ts';

/** This is enough for a hand-over, but not for one after another that has not helped. */
const LONG_MS = 30 * ELECTION_MS_MAX;
/** This is longer than `raft.diskStall`. */
const STALL_MS = 6 * ELECTION_MS;

function findLeaders(cluster: ScriptedCluster): readonly NodeId[] {
  return cluster.running.filter((id) => cluster.node(id).isLeader);
}

/** Sends writes for `ms`, while the event loops of the nodes that `findBusy` returns hardly run. */
async function runLoad(
  cluster: ScriptedCluster,
  ms: Millis,
  findBusy: () => readonly NodeId[] = () => [],
): Promise<void> {
  for (const end = cluster.now + ms; cluster.now < end;) {
    for (const id of findLeaders(cluster)) cluster.send(id, cluster.command(), LONG_MS);
    for (const id of findBusy()) cluster.node(id).host.block(ELECTION_MS_MAX);
    await cluster.run(ELECTION_MS_MAX + 2);
  }
}

/** Runs `action`, and checks that leadership has moved exactly once. */
async function checkMovesOnce(cluster: ScriptedCluster, action: () => Promise<unknown>) {
  const former = await cluster.leader();
  const term = cluster.term(former);
  await action();
  const leader = await cluster.leader();
  const elections = cluster.term(leader) - term;
  expect(
    leader !== former && elections === 1,
    `one election replaces n${former}, not ${elections}`,
  );
}

/** Leadership moves away from a slow node if that helps, and only then. */
export const SLOW_LEADER_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a busy leader hands over, and later so does a successor with a slow disk'(seed) {
    const { cluster, leader } = await startCluster(3, seed);
    await checkMovesOnce(cluster, () => runLoad(cluster, 1.5 * LONG_MS, () => [leader]));
    cluster.node(await cluster.leader()).storage.slowDown(ELECTION_MS_MAX);
    await checkMovesOnce(cluster, () => runLoad(cluster, LONG_MS));
    cluster.checkHistory();
  },

  async 'leadership does not circle under a load that follows the leader'(seed) {
    const { cluster } = await startCluster(3, seed);
    await checkMovesOnce(cluster, () => runLoad(cluster, 2 * LONG_MS, () => findLeaders(cluster)));
  },

  async 'a leader stays if all disks are slow, or if it is the only voter'(seed) {
    for (const size of [1, 3]) {
      const { cluster, leader } = await startCluster(size, seed);
      for (const id of cluster.ids) cluster.node(id).storage.slowDown(STALL_MS);
      await checkLeaderStays(cluster, leader, () => runLoad(cluster, LONG_MS));
    }
  },

  async 'a failover takes one election although syncs outlast the election timeout'(seed) {
    const { cluster, leader, followers } = await startCluster(3, seed);
    await cluster.run(ELECTION_MS_MAX);
    for (const id of followers) cluster.node(id).storage.slowDown(1.5 * ELECTION_MS_MAX);
    await checkMovesOnce(cluster, async () => cluster.crash(leader));
  },
};
