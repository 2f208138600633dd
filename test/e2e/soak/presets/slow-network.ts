/**
 * Runs a checked load on links with delay and loss, and slows down the leader's disk until another
 * node leads. It must be started with `isolate`. Its argument is the path of the `raftmq` command.
 * The nodes are on other hosts, so they need `RAFTMQ_SECRET`.
 */
import assert from 'node:assert/strict';
import { until } from '../../../support/wait.ts';
import { CheckedLoad } from '../../conditions/checked-load.ts';
import { PacketNetwork } from '../../conditions/packet-network.ts';
import { ProcessCluster, retryUntilDone } from '../../support/cluster.ts';

/** This is shorter than `raft.diskStall`, so only a hand-over ends it. */
const SYNC_MS = 1200;
const HAND_OVER_TIMEOUT_MS = 180_000;

const network = await PacketNetwork.open();
const binary = process.argv[2] as string;
// An observer replaces the cluster's subscription to events, which has no credentials.
const observer = { onLine() {}, onExit() {} };
const options = { nodes: 3, network, canSlowDown: true, binary, observer };
const cluster = await ProcessCluster.start(options);
try {
  const client = cluster.client();
  for (const id of cluster.ids) await cluster.waitForLog(id, /"event":"role"/);
  await retryUntilDone(() => client.get('any'));
  const load = await CheckedLoad.start(cluster);
  const endImpairment = await network.impair({ delayMs: 10, loss: 0.01 });
  const findLeader = async (): Promise<number> => (await client.status()).leader ?? 0;
  const slow = await until('a leader', findLeader, (id) => id !== 0);
  cluster.slow(slow).delaySyncs(SYNC_MS);
  const isOther = (id: number): boolean => id !== 0 && id !== slow;
  await until(`node ${slow} to hand over`, findLeader, isOther, HAND_OVER_TIMEOUT_MS);
  cluster.slow(slow).delaySyncs(0);
  await load.waitForProgress(2);
  await endImpairment();
  assert.deepEqual(await load.finish(), []);
} finally {
  await cluster.close();
}
