import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { Configuration, NodeId } from '../../raft/types.ts';
import { LAZY_REPLY_MS } from '../../server/requests/channel-sends.ts';
import { majority } from '../../util/majority.ts';
import type { SimNode } from '../env/node.ts';
import { checkDiskRollback, checkDuplicateProcess } from '../faults/identity-faults.ts';
import type { MembershipOperator } from '../faults/membership-changes.ts';
import { isSpare } from '../identity.ts';
import { derivePrng } from '../prng.ts';
import { findMissedQueuePoints } from '../queue-coverage.ts';
import type { Simulation } from '../simulation.ts';
import { RAW_QUEUES } from '../workloads/queue-requests.ts';
import {
  CONVERGED_ELECTION_TIMEOUTS,
  findConvergenceProblem,
  HealedCluster,
} from './healed-cluster.ts';
import { checkSafeToStop } from './health.ts';
import { checkAvailability } from './latency.ts';
import { checkLongExpiry, HOUR_MS, sendToLeader } from './long-expiry.ts';
import { isQuorum } from './members.ts';

/** After converging, the term must stay the same for this many maximum election timeouts. */
const STABLE_ELECTION_TIMEOUTS = 10;
/** The deadline for a graceful shutdown. */
const SHUTDOWN_MS = 6000;
/** The deadline for membership changes to complete and for the affected nodes to learn of them. */
const MEMBERSHIP_MS = 40_000;
/**
 * The deadline for a watch to catch up. It allows for event timeouts, and for queries that return
 * only one change each.
 */
const WATCH_MS = 60_000;
/** The check of the health signals takes about as much simulated time as the rest of a run. */
const HEALTH_CHECK_PROBABILITY = 0.3;
/** A message of this size rarely has room for a second entry. */
const ONE_ENTRY_BYTES = 100;
const FAST_NETWORK_SPEEDUP = 8;
/** The number of queue requests that are sent at once, and the pause in which leases can expire. */
const BURST = { requests: 3, pauseMs: 3 };
const BURSTS_PER_ROUND = 100;
const ROUNDS_MAX = 24;

/**
 * Runs the liveness phase: heals a majority permanently, leaves the other nodes down, and checks
 * that the cluster converges in time.
 */
export async function runLivenessPhase(
  sim: Simulation,
  operator: MembershipOperator,
): Promise<void> {
  const healthy = chooseHealthyNodes(sim, operator);
  const cluster = new HealedCluster(sim, healthy);
  // Let graceful shutdowns that are in progress finish.
  await cluster.run(SHUTDOWN_MS, () => healthy.every(({ isShuttingDown }) => !isShuttingDown));
  for (const node of healthy) if (!sim.offline.has(node.id)) node.start();
  await cluster.healDisks();
  const { lateMs, detectMs, reconnectMs } = sim.plan.network;
  await cluster.run(lateMs + detectMs + reconnectMs);
  await cluster.waitUntilResolved(cluster.leaderDeadlineMs, () => {
    const { length } = healthy.filter(({ isLeader }) => isLeader);
    return length === 1 ? null : `there are ${length} leaders`;
  });
  sim.clients.stop();
  await checkLibraryWorkloads(sim);
  const ms = cluster.electionTimeouts(CONVERGED_ELECTION_TIMEOUTS) + sim.plan.clients.timeoutMs;
  const membershipMs = sim.plan.spares.length > 0 ? MEMBERSHIP_MS : 0;
  await cluster.waitUntilResolved(
    Math.max(ms, membershipMs),
    () => findConvergenceProblem(cluster) ?? operator.findPendingChange(healthy),
  );
  operator.stop();
  // The membership does not change after this point.
  const configuration = cluster.leader.state?.configuration as Configuration;
  await checkHealedCluster(
    new HealedCluster(
      sim,
      healthy.filter(({ id }) => !isSpare(id) || isMember(configuration, id)),
    ),
  );
}

/** Whether the leader can send a follower only about one entry in each round trip. */
function replicatesOneByOne({ plan: { settings } }: Simulation): boolean {
  return settings.inflightMessagesMax === 1 && settings.messageBytesMax <= ONE_ENTRY_BYTES;
}

async function checkLibraryWorkloads(sim: Simulation): Promise<void> {
  // Admission is not fair. Lease renewals alone can fill a tiny limit, and starve any other request.
  sim.isPendingLimitLifted = true;
  // On a slow network, they can also saturate a leader that sends one entry at a time.
  if (replicatesOneByOne(sim)) sim.network.speedup = FAST_NETWORK_SPEEDUP;
  await sim.order?.checkLiveness();
  await sim.queues?.checkLiveness();
  await sim.calls?.checkLiveness();
  await sim.views?.checkLiveness();
  for (const workload of sim.recipes) await workload.checkLiveness();
  await sim.queues?.checkParkedTakes();
  sim.network.speedup = 1;
  sim.isPendingLimitLifted = false;
}

async function checkHealedCluster(cluster: HealedCluster): Promise<void> {
  const { sim, healthy } = cluster;
  const stableMs = cluster.electionTimeouts(STABLE_ELECTION_TIMEOUTS);
  await cluster.checkTermsStable(healthy, stableMs, 'in a healthy cluster');
  await checkChannels(cluster);
  // The restart below completes any upgrade, which these jobs must survive.
  if (sim.queues && sim.plan.old.length > 0) await sendQueueRequests(cluster);
  await checkExpiry(cluster);
  await checkAvailability(cluster);
  if (derivePrng(sim.plan.seed, 'safe to stop').happens(HEALTH_CHECK_PROBABILITY)) {
    await checkSafeToStop(cluster);
  }
  await cluster.checkDatabasesEqual();
  await cluster.waitUntilResolved(WATCH_MS, () => sim.watches.missing);
  const { leader } = cluster;
  const isUpgraded = leader.state && committedVersion(leader.state) > OLDEST_VERSION;
  // Cut the power to all nodes. Every acknowledged write must survive.
  for (const node of healthy) node.losePower({ kept: 0, torn: 0 });
  // If the cluster was upgraded, restart one node with the old version, which must be rejected.
  if (isUpgraded && sim.plan.old.length > 0) leader.version = OLDEST_VERSION;
  for (const node of healthy) node.start();
  await cluster.checkDatabasesEqual(cluster.replayMs);
  await cluster.waitUntilReady();
  await checkQueues(cluster);
  await checkLongExpiry(cluster);
  await checkDuplicateProcess(cluster);
  await cluster.checkDatabasesEqual();
  await checkDiskRollback(cluster);
}

async function checkChannels({ sim, healthy, leader }: HealedCluster): Promise<void> {
  const members = leader.state?.configuration.members ?? [];
  const isComplete = members.every(({ id }) => healthy.some((node) => node.id === id));
  sim.isPendingLimitLifted = true;
  await sim.channels?.checkLiveness(isComplete);
  // A node still holds the replies to the last sends, and those alone can fill a tiny limit.
  if (sim.channels) await sim.run(sim.eventQueue.now + 2 * LAZY_REPLY_MS);
  sim.isPendingLimitLifted = false;
}

/** By now the cluster has the newest version, unless a member that stays down holds it back. */
async function checkQueues(cluster: HealedCluster): Promise<void> {
  const { sim, leader } = cluster;
  const isNewest = leader.state && committedVersion(leader.state) === NEWEST_VERSION;
  if (!sim.queues || !sim.plan.hasQueueDrills || !isNewest) return;
  sim.isPendingLimitLifted = true;
  await sim.queues.runDrills();
  if (sim.plan.clients.perConnection > 0) await completeQueueCoverage(cluster);
  sim.isPendingLimitLifted = false;
}

/** An application's timer may be due in days, which would take too long to simulate. */
const EXPIRY_WAIT_MAX_MS = 30_000;

/** Checks that the next TTL expires even though no client sends a request. */
async function checkExpiry({ sim, leader }: HealedCluster): Promise<void> {
  const time = leader.stateMachine?.logTime;
  const due = time?.next ?? null;
  if (!time || due === null || due - time.now > EXPIRY_WAIT_MAX_MS) return;
  // A state machine may return a copy, which does not advance.
  const current = () => leader.stateMachine?.logTime ?? time;
  const { drift, settings } = sim.plan;
  // The leader leaves this step between two clock entries, and it can exceed an election timeout.
  const untilEntryMs = Math.max(due - time.now, CLOCK_STEP_MS);
  await sim.waitFor(
    untilEntryMs * (1 + drift) + settings.electionMsMax,
    () => (current().next ?? Infinity) > due,
    () => `a TTL due at log time ${due} has not expired; log time is ${current().now}`,
  );
}

/**
 * Chooses a majority among the nodes that can recover, and kills the rest.
 *
 * @throws {Error} if too many disks are beyond repair. The fault schedule never causes that,
 * because such a cluster can only wait for an operator, and the run would check nothing.
 */
function chooseHealthyNodes(sim: Simulation, operator: MembershipOperator): readonly SimNode[] {
  const { plan, nodes, unrecoverable, offline, checker } = sim;
  const prng = derivePrng(plan.seed, 'core');
  const recoverable = nodes.filter(
    ({ id }) => !unrecoverable.has(id) && !(isSpare(id) && offline.has(id)),
  );
  const surplus = recoverable.length - majority(plan.size);
  if (surplus < 0)
    throw new Error(`only ${recoverable.length} nodes can recover, which is not a majority`);
  const possibleConfigurations = checker
    .possibleConfigurations()
    .flatMap((candidate) => operator.withVoteChanges(candidate))
    .flatMap((candidate) => [candidate, operator.withoutRemoved(candidate)]);
  let healthy: readonly SimNode[] = recoverable;
  for (const candidate of prng.happens(0.4) ? prng.some(recoverable, surplus) : []) {
    const remaining = healthy.filter((node) => node !== candidate);
    const stays = (id: NodeId): boolean => remaining.some((node) => node.id === id);
    if (possibleConfigurations.every((configuration) => isQuorum(configuration, stays)))
      healthy = remaining;
  }
  for (const node of nodes.filter((candidate) => !healthy.includes(candidate))) {
    node.kill();
    offline.add(node.id);
    unrecoverable.set(node.id, 'stays down permanently');
  }
  return healthy;
}

/**
 * Sends random requests until the run has reached every coverage point of work queues. The fault phase
 * alone does not, because it is short and the cluster rejects most of its requests.
 */
async function completeQueueCoverage(cluster: HealedCluster): Promise<void> {
  const { sim } = cluster;
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    const missed = findMissedQueuePoints(sim.clients.operations, sim.committed);
    if (missed.length === 0) return;
    if (missed.every((point) => point === 'retrySuperseded')) return retrySuperseded(cluster);
    await sendQueueRequests(cluster);
  }
}

/** Retries a dead letter whose key a later job has taken. Random requests seldom do that in this order. */
async function retrySuperseded(cluster: HealedCluster): Promise<void> {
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

/** Sends one round of the random workload's requests. */
async function sendQueueRequests(cluster: HealedCluster): Promise<void> {
  const { sim, healthy, leaderDeadlineMs } = cluster;
  const { clients } = sim;
  const prng = derivePrng(sim.plan.seed, 'queue requests', clients.operations.length);
  for (let i = 0; i < BURSTS_PER_ROUND; i += 1) {
    const { id } = prng.pick(healthy);
    const send = (): number => clients.sendOnce(id, null, leaderDeadlineMs);
    const ids = Array.from({ length: BURST.requests }, send);
    await cluster.run(2 * leaderDeadlineMs, () => !ids.some((it) => clients.isPending(it)));
    await cluster.run(BURST.pauseMs);
  }
  await cluster.waitUntilReady();
}
