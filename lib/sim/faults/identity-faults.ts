import type { Index } from '../../raft/types.ts';
import type { HealedCluster } from '../checkers/liveness.ts';
import type { SimNode } from '../env/node.ts';
import { DUPLICATE_ID } from '../identity.ts';
import { derivePrng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';

/** Requests until one of them was a write, which the server acknowledges and then lacks. */
const REQUESTS_MAX = 30;
/** It is found out within so many longest election timeouts after its links are up. */
const DETECTION_ELECTIONS = 20;
/** The later of two processes with the same data ends within so long: it takes several introductions. */
const REJECTION_MS = 30_000;
const THINK_MS = 200;

export function wipeDisk(sim: Simulation, node: SimNode): void {
  node.wipe();
  markUntrusted(sim, node, 'wipe', 'loses its disk');
}

/** What a server says from now on is nobody's promise. */
function markUntrusted(
  sim: Simulation,
  { id }: SimNode,
  fault: 'wipe' | 'older',
  reason: string,
): void {
  sim.faults[fault] += 1;
  sim.checker.untrusted.add(id);
  sim.unrecoverable.set(id, reason);
  sim.trace('onNote', id, reason);
}

/** A follower comes back with an older state of its disk: its leader must find out, and it must end. */
export async function checkDiskRollback(cluster: HealedCluster): Promise<void> {
  const { sim, leader } = cluster;
  const { plan, offline } = sim;
  const node = derivePrng(plan.seed, 'older').pick(cluster.without(leader));
  const { state } = leader;
  // without the others there is nobody to know it from
  if (!plan.endings.includes('older') || !node || !state) return;
  if (!cluster.isQuorum(cluster.without(node))) return;
  const { term } = state.hard;
  const { index } = state.log.last;
  const { disk, snapshots } = node.storage;
  const backup = { disk: disk.fork(), snapshots: snapshots.fork() };
  /** So much it must hold, as the leader knows. */
  const getAckedIndex = (): Index => {
    const role = leader.state?.role;
    return role?.name === 'leader' ? (role.progress.get(node.id)?.ackedIndex ?? 0) : 0;
  };
  const hasAckedMore = (): boolean => getAckedIndex() > index;
  for (let i = 0; i < REQUESTS_MAX && !hasAckedMore(); i += 1) {
    cluster.sendRequests(leader, 1, plan.settings.electionMsMax);
    await cluster.run(4 * plan.settings.heartbeatMs, hasAckedMore);
  }
  const ackedIndex = getAckedIndex();
  if (leader.state?.hard.term !== term || ackedIndex <= index) return;
  node.kill();
  node.storage.copyFrom(backup);
  sim.checker.rolledBack.add(node.id);
  markUntrusted(sim, node, 'older', 'has its disk rolled back');
  node.start();
  const { detectMs, reconnectMs } = plan.network;
  // a snapshot that comes before the leader is certain brings it all that it lacks
  const isResolved = (): boolean =>
    offline.has(node.id) || (node.state?.log.base.index ?? 0) >= ackedIndex;
  await cluster.run(
    detectMs + reconnectMs + cluster.electionTimeouts(DETECTION_ELECTIONS),
    isResolved,
  );
  // who leads since then knows nothing of it, and brings it what it lacks
  if (isResolved() || leader.state?.hard.term !== term) return;
  throw new Violation('liveness', `the leader did not detect the disk rollback of n${node.id}`);
}

/** A second process runs with a copy of the data of a server: it must be refused, and nothing be lost by its word. */
export async function checkDuplicateProcess(cluster: HealedCluster): Promise<void> {
  const { sim, healthy } = cluster;
  const { plan, eventQueue, checker, faults } = sim;
  // only who hears both can tell
  if (!plan.endings.includes('twin') || healthy.length < 2) return;
  // whoever has restarted just now may be taken for its copy: the others have to have found it again
  const { detectMs, reconnectMs, delayMs } = plan.network;
  await cluster.run(2 * (detectMs + reconnectMs + delayMs) + cluster.electionTimeouts(1));
  const prng = derivePrng(plan.seed, 'run twice');
  const original = prng.pick(healthy);
  const duplicate = sim.node(DUPLICATE_ID);
  checker.untrusted.add(DUPLICATE_ID);
  duplicate.copyDataFrom(original);
  duplicate.start();
  faults.twin += 1;
  sim.trace('onNote', original.id, 'is duplicated: a second process runs with a copy of its data');
  const endMs = eventQueue.now + REJECTION_MS;
  while (duplicate.isUp && eventQueue.now < endMs) {
    cluster.sendRequests(prng.pick(healthy), 1, REJECTION_MS);
    await cluster.run(prng.between(0, 2 * THINK_MS));
  }
  if (checker.coverage.refusedTwin > 0) return;
  throw new Violation('liveness', `two processes run as n${original.id}, and neither was rejected`);
}
