import { Digests } from '../../../../lib/kv/database/digests.ts';
import type { NodeId } from '../../../../lib/raft/types.ts';
import { LIMITS } from '../../kv-system.ts';
import type { ScriptedCluster } from '../cluster.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

/** Long enough for two comparisons at their longest interval. */
const COMPARISONS_MS = 22_000;

/** Changes a node's running checksum, as a change that it has applied wrongly would. */
function diverge(cluster: ScriptedCluster, id: NodeId): void {
  const digests = cluster.node(id).stateMachine?.digests;
  expect(digests instanceof Digests, `n${id} computes digests`);
  (digests as Digests).reset();
  cluster.sim.replicas.diverged.add(id);
  cluster.sim.unrecoverable.set(id, 'has diverged');
}

async function writeUntilDigest(cluster: ScriptedCluster, count: number): Promise<void> {
  for (let i = 0; i <= LIMITS.digestEvery; i += 1) await cluster.replicate(count);
}

function start(size: number, seed: number, changes = {}): ReturnType<typeof startCluster> {
  return startCluster(size, seed, { ...changes, threadedPart: 0.5 });
}

async function checkOnlyTheseStop(
  cluster: ScriptedCluster,
  wrong: readonly NodeId[],
): Promise<void> {
  const healthy = cluster.ids.filter((id) => !wrong.includes(id));
  for (const id of wrong) diverge(cluster, id);
  await writeUntilDigest(cluster, healthy.length);
  const haveStopped = (): boolean => wrong.every((id) => !cluster.node(id).isUp);
  await cluster.waitFor(haveStopped, `n${wrong.join(', n')} stops`, COMPARISONS_MS);
  await writeUntilDigest(cluster, healthy.length);
  expectEqual(cluster.running, healthy, 'the list of running nodes');
  await cluster.checkConverged(...healthy);
}

/** Scenarios in which the database of a node differs from the others. */
export const DIVERGENCE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a follower that differs from the other two stops'(seed) {
    const { cluster, follower } = await start(3, seed);
    await checkOnlyTheseStop(cluster, [follower]);
  },

  async 'a leader and a follower that are wrong in the same way yield to the other three'(seed) {
    const { cluster, leader, follower } = await start(5, seed);
    await checkOnlyTheseStop(cluster, [leader, follower]);
  },

  async 'no node stops if all three differ'(seed) {
    const { cluster, leader, follower } = await start(3, seed);
    diverge(cluster, leader);
    await cluster.replicate(3);
    diverge(cluster, follower);
    await writeUntilDigest(cluster, 3);
    await cluster.run(COMPARISONS_MS);
    expectEqual(cluster.running, cluster.ids, 'the list of running nodes');
  },

  async 'a leader whose state is disputed does not copy it to the third node'(seed) {
    const changes = { snapshots: { everyEntries: 5 }, settings: { keepEntries: 0 } };
    const { cluster, leader, follower, other } = await start(3, seed, changes);
    cluster.crash(other);
    diverge(cluster, leader);
    await writeUntilDigest(cluster, 2);
    const isAlarmed = (): boolean => !!cluster.node(leader).stateMachine?.digests?.differing.length;
    await cluster.waitFor(isAlarmed, 'the leader notices the difference', COMPARISONS_MS);
    cluster.start(other);
    await cluster.run(COMPARISONS_MS);
    expectEqual(cluster.running, cluster.ids, 'the list of running nodes');
    // The operator stops the wrong node, which ends the dispute.
    cluster.crash(leader);
    await cluster.run(COMPARISONS_MS);
    await cluster.replicate(2);
    await cluster.checkConverged(follower, other);
  },
};
