import { SMALL_LOG_BYTES } from '../../../../lib/server/snapshots/retention.ts';
import { PEER_LINK } from '../../../../lib/sim/env/connections.ts';
import { createMember, SPARES } from '../../../../lib/sim/identity.ts';
import type { Plan } from '../../../../lib/sim/plan.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { RESERVE_FILE } from '../../../../lib/storage/wal/segment.ts';
import { sumFileSizes } from '../../env/disk-images.ts';
import type { SizedDisk } from '../../env/sized-disk.ts';
import { SmallDiskCluster } from '../../small-disks/cluster.ts';
import * as episodes from '../../small-disks/episodes.ts';
import { createSimulation, MIB } from '../../small-disks/setup.ts';
import { expect, expectEqual, type Scenario } from '../scenario.ts';

/** A node with these settings takes no snapshot before its log is long, and keeps no log before one. */
const RARE_SNAPSHOTS = { everyEntries: 100_000, everyBytes: 0, keepBytes: 0 };

/** Starts all nodes but those in `late`, on disks of these sizes. */
async function start(
  seed: number,
  diskMibs: readonly number[],
  late: readonly number[] = [],
  snapshots: Partial<Plan['snapshots']> = {},
) {
  const prng = derivePrng(seed, 'space scenario');
  const sim = createSimulation(seed, diskMibs.length, prng, snapshots);
  const cluster = new SmallDiskCluster(sim, prng);
  cluster.dataBytes = episodes.HOT_BYTES;
  for (const [i, mibs] of diskMibs.entries()) {
    sim.node(i + 1).storage.limitSize(mibs * MIB);
    if (!late.includes(i + 1)) sim.node(i + 1).start();
  }
  await cluster.checkServes();
  return cluster;
}

function countSnapshotsSent({ sim }: SmallDiskCluster): number {
  return sim.checker.coverage.snapshotSent;
}

/** Retries the removal of a voter as a client does, and checks that deletes still work afterwards. */
async function tryToRemove(cluster: SmallDiskCluster, node: number): Promise<boolean> {
  for (let i = 0; i < 150; i += 1) {
    cluster.sim.clients.sendAndForget(cluster.leader?.id ?? node, 'member.remove', { node });
    await cluster.run(20);
  }
  await cluster.send([{ op: 'delete', key: 'absent' }], true);
  return cluster.leader?.state?.configuration.voters.includes(node) === false;
}

export const SPACE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a follower skips a backlog of data that was deleted and never fitted on its disk'(seed) {
    const cluster = await start(seed, [4096, 4096, 14], [3]);
    while (cluster.dataBytes < 7 * MIB) await episodes.load(cluster);
    cluster.sim.node(3).start();
    await cluster.run(4000);
    await episodes.deleteData(cluster);
    await cluster.checkCatchesUp();
    expect(countSnapshotsSent(cluster) > 0, 'the leader sends a snapshot');
  },

  async 'a learner that downloads a snapshot slowly does not fill the disk of the leader'(seed) {
    const cluster = await start(seed, [14]);
    const { clients, network, offline } = cluster.sim;
    const learner = cluster.sim.node(SPARES[0] as number);
    await episodes.overwrite(cluster);
    learner.storage.limitSize(4096 * MIB);
    offline.delete(learner.id);
    learner.start();
    clients.sendAndForget(1, 'defrag', {});
    await cluster.run(1000);
    Object.assign(network.connections.find(PEER_LINK, 1, learner.id) ?? {}, { bytesPerMs: 2 });
    const node = { ...createMember(learner.id), incarnation: learner.incarnation };
    clients.sendAndForget(1, 'member.add', { node, learner: true });
    await cluster.run(1000);
    expect(countSnapshotsSent(cluster) > 0, 'the leader sends a snapshot');
    for (let i = 0; i < 3; i += 1) await episodes.overwrite(cluster);
  },

  async 'a new member gets a new snapshot instead of a long log, once it is running'(seed) {
    const cluster = await start(seed, [4096], [], RARE_SNAPSHOTS);
    const { clients, offline } = cluster.sim;
    const [leader, learner] = [cluster.sim.node(1), cluster.sim.node(SPARES[0] as number)];
    await episodes.overwrite(cluster);
    clients.sendAndForget(1, 'snapshot', {});
    await cluster.run(1000);
    const index = leader.state?.snapshot?.index ?? 0;
    const value = Buffer.alloc(MIB / 16);
    for (let bytes = 0; bytes <= SMALL_LOG_BYTES; bytes += value.length) {
      await cluster.send([{ op: 'put', key: 'large', value }], true);
    }
    const last = leader.state?.log.last.index ?? 0;
    learner.storage.limitSize(4096 * MIB);
    clients.sendAndForget(1, 'member.add', { node: createMember(learner.id), learner: true });
    await cluster.run(2000);
    expectEqual(leader.state?.snapshot?.index, index, 'the snapshot for a stopped member');
    offline.delete(learner.id);
    learner.start();
    await cluster.run(1000);
    await cluster.checkCatchesUp();
    expect((learner.state?.snapshot?.index ?? 0) >= last, 'the snapshot includes the long log');
    expect((learner.state?.log.base.index ?? 0) >= last, 'the member has not received that log');
  },

  async 'a node logs deletes and survives a power failure while a runaway logger fills its disk'(
    seed,
  ) {
    const cluster = await start(seed, [16]);
    const node = cluster.sim.node(1);
    await episodes.load(cluster);
    cluster.sim.clients.sendAndForget(1, 'defrag', {});
    await cluster.run(1500);
    const disk = node.storage.sized as SizedDisk;
    disk.isRunaway = true;
    // These deletes outlast the segments that the log has.
    const hasReserve = (): boolean => node.storage.disk.names.includes(RESERVE_FILE);
    expect(hasReserve(), 'the log has a reserve');
    for (let i = 0; i < 5000 && hasReserve(); i += 1) {
      await cluster.send([{ op: 'delete', key: 'absent'.repeat(80) }], true);
    }
    expect(!hasReserve(), 'the log continues in its reserve');
    for (const stop of ['kill', 'losePower'] as const) {
      node[stop]({ kept: 0, torn: 0 });
      await episodes.startAll(cluster);
      await cluster.run(1000);
      expect(node.isUp, 'the node restarts');
      await cluster.checkServes();
    }
  },

  async 'a node whose database has shrunk survives a power failure on a full disk'(seed) {
    const cluster = await start(seed, [192]);
    const node = cluster.sim.node(1);
    while (cluster.dataBytes < 20 * MIB) await episodes.load(cluster);
    cluster.sim.clients.sendAndForget(1, 'defrag', {});
    await cluster.run(1500);
    const snapshotBytes = sumFileSizes(node.storage.snapshots);
    await episodes.deleteData(cluster);
    await cluster.run(20_000);
    expect(node.storage.databaseBytes < snapshotBytes, 'the idle node defragments its database');
    (node.storage.sized as SizedDisk).isRunaway = true;
    node.losePower({ kept: 0, torn: 0 });
    await episodes.startAll(cluster);
    await cluster.checkServes();
  },

  async 'a cluster whose disks another program has filled restarts, reads and deletes'(seed) {
    const cluster = await start(seed, [16, 16, 16]);
    await cluster.send([{ op: 'put', key: 'bulk/1', value: 1 }], true);
    await cluster.run(1500);
    for (const node of cluster.nodes) node.storage.sized?.fill(1);
    for (const node of cluster.nodes) node.kill();
    await episodes.startAll(cluster);
    await cluster.run(5000);
    const put = await cluster.send([{ op: 'put', key: 'bulk/2', value: 1 }], false);
    expect(put === null, 'a put is rejected');
    await episodes.deleteData(cluster);
    await cluster.checkServes();
  },

  async 'a voter stays if the quorum would then need a full follower'(seed) {
    const cluster = await start(seed, [4096, 4096, 14], [3]);
    while (cluster.dataBytes < 7 * MIB) await episodes.load(cluster);
    cluster.sim.node(3).start();
    await cluster.run(4000);
    const node = cluster.prng.pick([1, 2]);
    expect(!(await tryToRemove(cluster, node)), 'the removal is rejected');
    await episodes.deleteData(cluster);
    await cluster.checkCatchesUp();
    await cluster.run(1500);
    const isRemoved = await tryToRemove(cluster, node);
    expect(isRemoved, 'the removal succeeds once the follower has caught up');
  },

  async 'a voter stays while a full follower holds committed entries only in memory'(seed) {
    const cluster = await start(seed, [64, 64, 64]);
    cluster.sim.node(3).storage.sized?.fill(1);
    await cluster.run(4000);
    await cluster.send([{ op: 'put', key: 'bulk/1', value: 'v'.repeat(60_000) }], true);
    expect(!(await tryToRemove(cluster, cluster.prng.pick([1, 2]))), 'the removal is rejected');
  },

  async 'a voter stays while a follower is about to find that a snapshot does not fit'(seed) {
    const cluster = await start(seed, [4096, 4096, 14], [3]);
    while (cluster.dataBytes < 14 * MIB) await episodes.load(cluster);
    for (const id of [1, 2]) cluster.sim.clients.sendAndForget(id, 'defrag', {});
    await cluster.run(1500);
    cluster.sim.node(3).start();
    expect(!(await tryToRemove(cluster, cluster.prng.pick([1, 2]))), 'the removal is rejected');
  },
};
