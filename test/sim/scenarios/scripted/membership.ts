import {
  NEWEST_VERSION,
  PREVIOUS_VERSION,
} from '../../../../lib/raft/membership/cluster-version.ts';
import { FullOperator } from '../../faults/operator.ts';
import { checkRebootstrap } from '../../faults/rebootstrap.ts';
import { ELECTION_MS, ScriptedCluster } from '../cluster.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const SPARE = 101;

function getVersion({ sim }: ScriptedCluster): number | undefined {
  return sim.checker.oracle.log.latestConfiguration.configuration.version;
}

/** Membership changes combined with log compaction, cluster versions and cluster IDs. */
export const MEMBERSHIP_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a node that compacts its log after every entry can join and be removed'(seed) {
    // Small messages make the new node apply and compact the log in many steps.
    const settings = { keepEntries: 0, messageBytesMax: 100, inflightMessagesMax: 1 };
    const cluster = new ScriptedCluster(3, { seed, spares: [SPARE], settings });
    cluster.start(1, 2, 3);
    for (let i = 0; i < 20; i += 1) await cluster.replicate(3);
    // Only processes that start later use this threshold, so the leader keeps its whole log.
    Object.assign(cluster.sim.plan.snapshots, { everyEntries: 1 });
    const operator = new FullOperator(cluster.sim);
    const spare = cluster.node(SPARE);
    const isComplete = (): boolean => operator.findPendingChange([spare]) === null;
    operator.join(spare);
    await cluster.waitFor(isComplete, 'the new node becomes a voter');
    await cluster.replicate(4);
    await cluster.run(ELECTION_MS);
    // A node normally exits before it has compacted its removal, and must not forget it if it does.
    spare.shutDown = () => {};
    operator.remove(spare);
    const isCompacted = (): boolean => spare.state?.configurations.length === 1;
    await cluster.waitFor(() => spare.state?.status.isRemoved === true, 'the new node is removed');
    await cluster.run(ELECTION_MS);
    cluster.sim.clients.sendAndForget(SPARE, 'snapshot', {});
    await cluster.waitFor(isCompacted, 'the new node compacts its removal');
    expect(spare.state?.status.isRemoved === true, 'the new node still knows of its removal');
    await cluster.waitFor(() => cluster.sim.offline.has(SPARE), 'the removed node exits');
  },

  async 'a member of the previous release holds the version back, also across snapshots'(seed) {
    const { cluster } = await startCluster(3, seed, { old: [3], snapshots: { everyEntries: 5 } });
    for (let i = 0; i < 12; i += 1) await cluster.replicate(3);
    cluster.crash(...cluster.ids);
    cluster.start(1, 2);
    await cluster.replicate(2);
    await cluster.run(ELECTION_MS);
    expectEqual(getVersion(cluster), PREVIOUS_VERSION, 'the cluster version');
  },

  async 'a new cluster reaches the newest version while one member has never started'(seed) {
    const cluster = new ScriptedCluster(3, { seed });
    cluster.start(1, 2);
    await cluster.waitFor(() => getVersion(cluster) === NEWEST_VERSION, 'the version is enabled');
    cluster.start(3);
    await cluster.replicate(3);
  },

  async 'an older binary refuses the data directory of an upgraded cluster'(seed) {
    const { cluster, follower } = await startCluster(3, seed);
    await cluster.run(ELECTION_MS);
    // Without peers, only the data directory can show that the node is too old.
    cluster.crash(...cluster.ids);
    cluster.node(follower).version = PREVIOUS_VERSION;
    let hasOpenedData = false;
    cluster.sim.addTracer({
      onStart: () => {
        hasOpenedData = true;
      },
    });
    cluster.start(follower);
    await cluster.waitFor(() => cluster.sim.checker.coverage.refusedOld > 0, 'the node exits');
    expect(!hasOpenedData, 'the older binary exits before it opens the log and the database');
  },

  async 'a re-created cluster has a new ID'(seed) {
    const { cluster } = await startCluster(3, seed, { endings: ['relic'] });
    await cluster.run(ELECTION_MS);
    await checkRebootstrap(cluster.sim);
    expect(cluster.sim.checker.coverage.refusedRelic > 0, 'the node with old data is rejected');
  },
};
