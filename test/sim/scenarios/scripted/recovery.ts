import { PEER_LINK } from '../../../../lib/sim/env/connections.ts';
import { ELECTION_MS, ELECTION_MS_MAX } from '../cluster.ts';
import { type Scenario, startCluster } from '../scenario.ts';

const LARGE_PUT = { op: 'put', key: 'large', value: 'x'.repeat(3000) };

/** Failures in the middle of a write, a snapshot transfer or an election. */
export const RECOVERY_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a follower recovers from power failures that keep all or part of a write'(seed) {
    const { cluster, healed, follower } = await startCluster(3, seed, {
      disk: { segmentBytes: 1 << 16 },
      settings: { windowBytesMax: 0 },
    });
    const node = cluster.node(follower);
    for (const kept of [1, 0.7, 0.5]) {
      await cluster.run(ELECTION_MS);
      node.storage.injectFaults({ stalledUntil: cluster.now + ELECTION_MS });
      await cluster.replicate(2, LARGE_PUT);
      node.losePower({ kept, torn: 0 });
      await cluster.replicate(2);
      node.start();
      await healed.checkDatabasesEqual();
    }
  },

  async 'a snapshot transfer resumes after its connection is reset'(seed) {
    const changes = {
      snapshots: { everyEntries: 5, chunkBytes: 64 },
      settings: { keepEntries: 0 },
    };
    const { cluster, healed, leader, follower } = await startCluster(3, seed, changes);
    const { network, checker } = cluster.sim;
    cluster.crash(follower);
    for (let i = 0; i < 10; i += 1) await cluster.replicate(2, LARGE_PUT);
    await cluster.run(ELECTION_MS);
    Object.assign(network.connections.find(PEER_LINK, leader, follower) ?? {}, { bytesPerMs: 100 });
    cluster.start(follower);
    await cluster.waitFor(() => checker.coverage.snapshotSent > 0, 'the transfer starts');
    await cluster.run(ELECTION_MS / 4);
    network.connections.reset(leader, follower);
    await healed.checkDatabasesEqual();
  },

  async 'an isolated leader answers every request that it cannot serve'(seed) {
    const { cluster, healed, leader } = await startCluster(3, seed, {
      settings: { uncommittedBytesMax: 1000 },
    });
    const heal = cluster.isolate(leader);
    const ids = [cluster.command(), { op: 'get', key: 'k1' }].map((request) =>
      cluster.send(leader, request, 4 * ELECTION_MS_MAX),
    );
    // The large write times out, and fills the limit for the next one.
    await cluster.request(leader, LARGE_PUT, ELECTION_MS / 10);
    await cluster.request(leader, cluster.command(), ELECTION_MS / 10);
    for (const id of ids) await cluster.waitForResult(id);
    await cluster.request(leader, cluster.command());
    heal();
    await healed.checkDatabasesEqual();
    cluster.checkHistory();
  },
};
