import { PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { LAZY_REPLY_MS } from '../../../lib/server/requests/channel-sends.ts';
import { checkExpiry, heal, settleMembership } from '../../../lib/sim/checkers/liveness.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { majority } from '../../../lib/util/majority.ts';
import type { FullNode } from '../env/node.ts';
import { checkDiskRollback, checkDuplicateProcess } from '../faults/identity-faults.ts';
import type { FullOperator } from '../faults/operator.ts';
import { findMissedQueuePoints } from '../queue-coverage.ts';
import type { FullSimulation } from '../simulation.ts';
import { RAW_QUEUES } from '../workloads/queue-requests.ts';
import { FullCluster } from './full-cluster.ts';
import { checkSafeToStop } from './health.ts';
import { checkAvailability } from './latency.ts';
import { checkLongExpiry, HOUR_MS, sendToLeader } from './long-expiry.ts';
import { isQuorum } from './members.ts';

/** After converging, the term must stay the same for this many maximum election timeouts. */
const STABLE_ELECTION_TIMEOUTS = 10;
/**
 * The deadline for a watch to catch up. It allows for event timeouts, and for queries that return
 * only one change each.
 */
const WATCH_MS = 60_000;
/** The check of the health signals takes about as much simulated time as the rest of a run. */
const HEALTH_CHECK_PROBABILITY = 0.3;
/** A message of this size rarely has room for a second entry. */
const ONE_ENTRY_BYTES = 100;
/** The delay of the slowest network that a plan can have. */
const SLOW_NETWORK_MS = 8;
const SPEEDUP = 8;
/** The slowest disk that a plan can have. Each batch needs a new segment, and thus five syncs. */
const SLOW_DISK = { syncMs: 8, segmentBytes: 2048 };
const ROUNDS_MAX = 24;

/**
 * Runs the liveness phase: heals a majority permanently, leaves the other nodes down, and checks
 * that the cluster converges in time.
 */
export async function runLivenessPhase(sim: FullSimulation, operator: FullOperator): Promise<void> {
  const cluster = new FullCluster(sim, chooseHealthyNodes(sim, operator));
  for (const node of sim.nodes)
    if (!cluster.healthy.includes(node)) sim.unrecoverable.set(node.id, 'stays down permanently');
  await heal(cluster);
  await checkLibraryWorkloads(sim);
  await checkHealedCluster(new FullCluster(sim, await settleMembership(cluster, operator)));
}

/** Whether the leader can send a follower only about one entry in each round trip. */
function replicatesOneByOne({ plan: { settings } }: FullSimulation): boolean {
  return settings.inflightMessagesMax === 1 && settings.messageBytesMax <= ONE_ENTRY_BYTES;
}

/** Whether the followers store fewer entries in a second than the library workloads need for their renewals. */
function isLimitedByDisks({ plan: { settings, disk } }: FullSimulation): boolean {
  const isSlow = disk.syncMs >= SLOW_DISK.syncMs && disk.segmentBytes <= SLOW_DISK.segmentBytes;
  return isSlow && settings.inflightMessagesMax <= 2 && settings.messageBytesMax <= ONE_ENTRY_BYTES;
}

async function checkLibraryWorkloads(sim: FullSimulation): Promise<void> {
  // Admission is not fair. Lease renewals alone can fill a tiny limit, and starve any other request.
  sim.isPendingLimitLifted = true;
  // On a slow network, they can also saturate a leader that sends one entry at a time.
  if (replicatesOneByOne(sim) && sim.plan.network.delayMs >= SLOW_NETWORK_MS)
    sim.network.speedup = SPEEDUP;
  const slowDisks = isLimitedByDisks(sim) ? sim.nodes.map(({ storage }) => storage) : [];
  for (const disk of slowDisks) disk.injectFaults({ slowness: 1 / SPEEDUP });
  await sim.order?.checkLiveness();
  await sim.queues?.checkLiveness();
  await sim.calls?.checkLiveness();
  await sim.views?.checkLiveness();
  for (const workload of sim.recipes) await workload.checkLiveness();
  await sim.queues?.checkParkedTakes();
  sim.network.speedup = 1;
  for (const disk of slowDisks) disk.injectFaults({ slowness: 1 });
  sim.isPendingLimitLifted = false;
}

async function checkHealedCluster(cluster: FullCluster): Promise<void> {
  const { sim, healthy } = cluster;
  const stableMs = cluster.electionTimeouts(STABLE_ELECTION_TIMEOUTS);
  await cluster.checkTermsStable(healthy, stableMs, 'in a healthy cluster');
  await checkChannels(cluster);
  // The restart below completes any upgrade, which these jobs must survive.
  if (sim.queues && sim.plan.old.length > 0) await cluster.sendRandomRequests();
  await checkExpiry(cluster);
  await checkAvailability(cluster);
  if (derivePrng(sim.plan.seed, 'safe to stop').happens(HEALTH_CHECK_PROBABILITY)) {
    await checkSafeToStop(cluster);
  }
  await cluster.checkDatabasesEqual();
  await cluster.waitUntilResolved(WATCH_MS, () => sim.watches.missing);
  const { leader } = cluster;
  const isUpgraded = leader.state && committedVersion(leader.state) > PREVIOUS_VERSION;
  // Cut the power to all nodes. Every acknowledged write must survive.
  for (const node of healthy) node.losePower({ kept: 0, torn: 0 });
  // If the cluster was upgraded, restart one node with the old version, which must be rejected.
  if (isUpgraded && sim.plan.old.length > 0) leader.version = PREVIOUS_VERSION;
  for (const node of healthy) node.start();
  await cluster.checkDatabasesEqual(cluster.replayMs);
  await cluster.waitUntilReady();
  await checkQueues(cluster);
  await checkLongExpiry(cluster);
  await checkDuplicateProcess(cluster);
  await cluster.checkDatabasesEqual();
  await checkDiskRollback(cluster);
}

async function checkChannels({ sim, healthy, leader }: FullCluster): Promise<void> {
  const members = leader.state?.configuration.members ?? [];
  const isComplete = members.every(({ id }) => healthy.some((node) => node.id === id));
  sim.isPendingLimitLifted = true;
  await sim.channels?.checkLiveness(isComplete);
  // A node still holds the replies to the last sends, and those alone can fill a tiny limit.
  if (sim.channels) await sim.run(sim.eventQueue.now + 2 * LAZY_REPLY_MS);
  sim.isPendingLimitLifted = false;
}

async function checkQueues(cluster: FullCluster): Promise<void> {
  const { sim } = cluster;
  if (!sim.queues || !sim.plan.hasQueueDrills) return;
  sim.isPendingLimitLifted = true;
  await sim.queues.runDrills();
  if (sim.plan.clients.perConnection > 0) await completeQueueCoverage(cluster);
  sim.isPendingLimitLifted = false;
}

/**
 * Returns the nodes whose data has survived the fault phase.
 *
 * @throws {Error} if too many disks are beyond repair. The fault schedule never causes that,
 * because such a cluster can only wait for an operator, and the run would check nothing.
 */
function listRecoverable({
  plan,
  nodes,
  unrecoverable,
  offline,
}: FullSimulation): readonly FullNode[] {
  const recoverable = nodes.filter(
    ({ id }) => !unrecoverable.has(id) && !(isSpare(id) && offline.has(id)),
  );
  if (recoverable.length >= majority(plan.size)) return recoverable;
  throw new Error(`only ${recoverable.length} nodes can recover, which is not a majority`);
}

/** Chooses a majority among the nodes that can recover. */
function chooseHealthyNodes(sim: FullSimulation, operator: FullOperator): readonly FullNode[] {
  const { plan, checker } = sim;
  const prng = derivePrng(plan.seed, 'core');
  const recoverable = listRecoverable(sim);
  const surplus = recoverable.length - majority(plan.size);
  const possibleConfigurations = checker
    .possibleConfigurations()
    .flatMap((candidate) => operator.withVoteChanges(candidate))
    .flatMap((candidate) => [candidate, operator.withoutRemoved(candidate)]);
  let healthy: readonly FullNode[] = recoverable;
  for (const candidate of prng.happens(0.4) ? prng.some(recoverable, surplus) : []) {
    const remaining = healthy.filter((node) => node !== candidate);
    const stays = (id: NodeId): boolean => remaining.some((node) => node.id === id);
    if (possibleConfigurations.every((configuration) => isQuorum(configuration, stays)))
      healthy = remaining;
  }
  return healthy;
}

/**
 * Sends random requests until the run has reached every coverage point of work queues. The fault phase
 * alone does not, because it is short and the cluster rejects most of its requests.
 */
async function completeQueueCoverage(cluster: FullCluster): Promise<void> {
  const { sim } = cluster;
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    const missed = findMissedQueuePoints(sim.clients.operations, sim.committed);
    if (missed.length === 0) return;
    if (missed.every((point) => point === 'retrySuperseded')) return retrySuperseded(cluster);
    await cluster.sendRandomRequests();
  }
}

/** Retries a dead letter whose key a later job has taken. Random requests seldom do that in this order. */
async function retrySuperseded(cluster: FullCluster): Promise<void> {
  const send = (op: string, args: object = {}): ReturnType<typeof sendToLeader> =>
    sendToLeader(cluster, { op, queue: RAW_QUEUES[0], ...args });
  const { lease } = await sendToLeader(cluster, { op: 'lease.grant', ttl: HOUR_MS });
  await send('queue.delete');
  const { ids } = await send('queue.publish', { values: ['dead'], key: 'a' });
  const { claim } = await send('queue.take', { lease });
  await send('queue.release', { claim, ids, as: 'dead' });
  await send('queue.publish', { values: ['later'], key: 'a' });
  await send('queue.retry');
}
