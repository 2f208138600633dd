import { listProblems } from '../../../lib/protocol/health.ts';
import type { Index, Millis } from '../../../lib/raft/types.ts';
import { MAX_STALENESS_MS } from '../../../lib/server/health/condition.ts';
import { findRiskOfStopping, type Voter } from '../../../lib/server/health/spares.ts';
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { FullNode } from '../env/node.ts';
import type { FullCluster } from './full-cluster.ts';

/** The time within which the health signals must show a disk that stores no entries. */
const DISK_DETECTION_MS = MAX_STALENESS_MS + 1000;
/** The time within which they must show a blocked connection, which takes three handshakes. */
const LINK_DETECTION_MS = 7000;
/** The time within which they must stop showing a fault that has ended. */
const RECOVERY_MS = 7000;
const REQUESTS = 16;

const HEALTH_FAULTS = ['stall', 'full', 'link', 'kill'] as const;
type HealthFault = (typeof HEALTH_FAULTS)[number];

/**
 * Compares the health signals with the truth. It impairs one voter, stops a node that is reported as
 * safe to stop, and requires the rest to commit. After the fault, every node must be reported as
 * healthy again, so that the signals cannot pass by always refusing.
 */
export async function checkSafeToStop(cluster: FullCluster): Promise<void> {
  const prng = derivePrng(cluster.sim.plan.seed, 'health');
  const ids = cluster.leader.state?.configuration.voters ?? [];
  const voters = cluster.healthy.filter(({ id }) => ids.includes(id));
  if (voters.length < 3) return;
  const impaired = prng.pick(voters);
  const kind = prng.pick(HEALTH_FAULTS);
  const peer = prng.pick(voters.filter((node) => node !== impaired));
  const endFault = injectFault(cluster, kind, impaired, peer);
  const committed = await write(cluster, cluster.without(impaired), prng);
  await cluster.run(kind === 'link' ? LINK_DETECTION_MS : DISK_DETECTION_MS);
  // A disk fault shows only once it has hit a write. `raftmq health` sends one for that reason.
  const isLatent = kind !== 'link' && (impaired.state?.log.persisted ?? 0) >= committed;
  const safe = isLatent ? [] : listSafeNodes(cluster, ids, kind);
  const others = safe.filter((node) => node !== impaired);
  if (safe.length > 0) {
    const stopped = prng.pick(others.length > 0 ? others : safe);
    await checkCommitsWithout(cluster, stopped, `the fault ${kind} at n${impaired.id}`, prng);
  }
  endFault();
  for (const node of cluster.healthy) node.start();
  await cluster.healDisks();
  await cluster.waitUntilReady();
  await cluster.waitUntilResolved(RECOVERY_MS, () => findFalseAlarm(cluster, ids));
}

/** Returns the function that ends the fault. `healDisks` ends those of a disk. */
function injectFault(
  cluster: FullCluster,
  fault: HealthFault,
  node: FullNode,
  peer: FullNode,
): () => void {
  const { eventQueue, network } = cluster.sim;
  // The fault must outlast the write before the detection time, and the one after it.
  const until = eventQueue.now + DISK_DETECTION_MS + 2 * commitDeadlineMs(cluster);
  if (fault === 'link') return network.connections.cut([[node.id, peer.id]]);
  if (fault === 'kill') node.kill();
  else
    node.storage.injectFaults(fault === 'stall' ? { stalledUntil: until } : { fullUntil: until });
  return () => {};
}

function commitDeadlineMs({ leaderDeadlineMs, sim }: FullCluster): Millis {
  return leaderDeadlineMs + sim.plan.network.detectMs;
}

/** Sends requests until an entry is committed or the deadline passes. Returns the commit index. */
async function write(cluster: FullCluster, nodes: readonly FullNode[], prng: Prng): Promise<Index> {
  const { checker, eventQueue } = cluster.sim;
  const before = checker.oracle.committed;
  const end = eventQueue.now + commitDeadlineMs(cluster);
  const timeoutMs = cluster.electionTimeouts(2);
  while (checker.oracle.committed === before && eventQueue.now < end) {
    cluster.sendRequests(prng.pick(nodes), REQUESTS, timeoutMs);
    await cluster.run(timeoutMs);
  }
  return checker.oracle.committed;
}

async function checkCommitsWithout(
  cluster: FullCluster,
  stopped: FullNode,
  fault: string,
  prng: Prng,
): Promise<void> {
  const { checker } = cluster.sim;
  const before = checker.oracle.committed;
  stopped.kill();
  checker.coverage.safeToStop += 1;
  const running = cluster.healthy.filter(({ isUp }) => isUp);
  if ((await write(cluster, running, prng)) > before) return;
  throw new Violation(
    'service',
    `n${stopped.id} was reported as safe to stop during ${fault}, but nothing was committed without it`,
  );
}

/** Returns the nodes that `health --without` or `raftmq_failures_tolerated` allows to stop. */
function listSafeNodes(
  cluster: FullCluster,
  ids: readonly number[],
  fault: HealthFault,
): readonly FullNode[] {
  const leader = findLeader(cluster);
  if (!leader) return [];
  const voters = readVoters(cluster, ids, leader);
  // The metric does not cover the connections between followers.
  const hasSpare =
    fault !== 'link' && (leader.peerStatus.current.health?.failuresTolerated ?? 0) > 0;
  return cluster.healthy.filter(
    ({ id }) => ids.includes(id) && (hasSpare || findRiskOfStopping(id, voters) === null),
  );
}

/** Returns true if a node would reply now. One that is blocked in a sync keeps an outdated status. */
function wouldReply({ sim }: FullCluster, { isServing, host }: FullNode): boolean {
  return isServing && host.unavailableUntil <= sim.eventQueue.now;
}

function findLeader(cluster: FullCluster): FullNode | undefined {
  return cluster.healthy.find((node) => node.isLeader && wouldReply(cluster, node));
}

/** Reads what the `status` reply of each voter would say. */
function readVoters(cluster: FullCluster, ids: readonly number[], leader: FullNode): Voter[] {
  return ids.map((id) => {
    const node = cluster.sim.node(id);
    const { isLeader, peerStatus } = node;
    const isReached = wouldReply(cluster, node);
    const { health, silent } = peerStatus.current;
    const problems = isReached
      ? listProblems(id, health, leader.peerStatus.current.health)
      : [{ node: id, check: 'replication', message: 'no reply' }];
    return { id, isLeader, isReached, problems, silent };
  });
}

function findFalseAlarm(cluster: FullCluster, ids: readonly number[]): string | null {
  const leader = findLeader(cluster);
  if (!leader) return 'there is no leader';
  const running = readVoters(cluster, ids, leader).filter(({ isReached }) => isReached);
  const [problem] = running.flatMap(({ problems }) => problems);
  if (problem) return `n${problem.node} is reported as unhealthy: ${problem.message}`;
  const tolerated = leader.peerStatus.current.health?.failuresTolerated;
  const expected = running.length - (Math.floor(ids.length / 2) + 1);
  return tolerated === expected ? null : `${tolerated} failures are tolerated, not ${expected}`;
}
