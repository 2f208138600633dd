import type { Index } from '../../../lib/raft/types.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { FullCluster } from '../checkers/full-cluster.ts';
import { forkDisk } from '../env/disk-images.ts';
import { DUPLICATE_ID } from '../env/node.ts';

/** The maximum number of random requests to send until the follower acknowledges a write. */
const REQUESTS_MAX = 30;
/** A rollback must be detected within this many maximum election timeouts after reconnecting. */
const DETECTION_ELECTION_TIMEOUTS = 20;
/** The deadline for rejecting a duplicate process, which takes several handshakes. */
const REJECTION_MS = 30_000;
const MEAN_REQUEST_GAP_MS = 200;

/**
 * Restarts a follower with an earlier copy of its disk. The leader must detect the missing entries,
 * and the follower must exit.
 */
export async function checkDiskRollback(cluster: FullCluster): Promise<void> {
  const { sim, leader } = cluster;
  const { plan, offline } = sim;
  const node = derivePrng(plan.seed, 'older').pick(cluster.without(leader));
  const { state } = leader;
  // Detection needs a leader that keeps its quorum without this follower.
  if (!plan.endings.includes('older') || !node || !state) return;
  if (!cluster.isQuorum(cluster.without(node))) return;
  const { term } = state.hard;
  const backupIndex = state.log.last.index;
  const { disk, snapshots } = node.storage;
  const backup = { disk: forkDisk(disk), snapshots: forkDisk(snapshots) };
  /** Returns the highest index that the leader knows this follower has acknowledged. */
  const getAckedIndex = (): Index => {
    const role = leader.state?.role;
    return role?.name === 'leader' ? (role.progress.get(node.id)?.ackedIndex ?? 0) : 0;
  };
  const hasAckedMore = (): boolean => getAckedIndex() > backupIndex;
  for (let i = 0; i < REQUESTS_MAX && !hasAckedMore(); i += 1) {
    cluster.sendRequests(leader, 1, plan.settings.electionMsMax);
    await cluster.run(4 * plan.settings.heartbeatMs, hasAckedMore);
  }
  const ackedIndex = getAckedIndex();
  if (leader.state?.hard.term !== term || ackedIndex <= backupIndex) return;
  node.kill();
  node.storage.copyFrom(backup);
  sim.checker.rolledBack.add(node.id);
  sim.faults.older += 1;
  sim.distrust(node, 'has its disk rolled back');
  node.start();
  const { detectMs, reconnectMs } = plan.network;
  // The leader may send a snapshot before it detects the rollback. That restores the missing
  // entries, so the follower need not exit.
  const isResolved = (): boolean =>
    offline.has(node.id) || (node.state?.log.base.index ?? 0) >= ackedIndex;
  await cluster.run(
    detectMs + reconnectMs + cluster.electionTimeouts(DETECTION_ELECTION_TIMEOUTS),
    isResolved,
  );
  // A new leader knows nothing of the earlier acknowledgements, and simply replicates the entries.
  if (isResolved() || leader.state?.hard.term !== term) return;
  throw new Violation('liveness', `the leader did not detect the disk rollback of n${node.id}`);
}

/** Starts a second process with a copy of a node's data. It must be rejected without data loss. */
export async function checkDuplicateProcess(cluster: FullCluster): Promise<void> {
  const { sim, healthy } = cluster;
  const { plan, eventQueue, checker, faults } = sim;
  // Only a peer that is connected to both processes can detect the duplicate.
  if (!plan.endings.includes('twin') || healthy.length < 2) return;
  // Let the peers reconnect first. Otherwise a recently restarted node could be mistaken for the
  // copy.
  const { detectMs, reconnectMs, delayMs } = plan.network;
  await cluster.run(2 * (detectMs + reconnectMs + delayMs) + cluster.electionTimeouts(1));
  const prng = derivePrng(plan.seed, 'run twice');
  const original = prng.pick(healthy);
  const duplicate = sim.node(DUPLICATE_ID);
  checker.untrusted.add(DUPLICATE_ID);
  checker.duplicates.set(original.id, duplicate);
  duplicate.copyDataFrom(original);
  duplicate.start();
  faults.twin += 1;
  sim.trace('onNote', original.id, 'is duplicated: a second process runs with a copy of its data');
  const endMs = eventQueue.now + REJECTION_MS;
  while (duplicate.isUp && eventQueue.now < endMs) {
    cluster.sendRequests(prng.pick(healthy), 1, REJECTION_MS);
    await cluster.run(prng.between(0, 2 * MEAN_REQUEST_GAP_MS));
  }
  if (checker.coverage.refusedTwin > 0) return;
  throw new Violation('liveness', `two processes run as n${original.id}, and neither was rejected`);
}
