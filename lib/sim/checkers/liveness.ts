import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import type { Configuration } from '../../raft/types.ts';
import type { MembershipOperator } from '../faults/membership-changes.ts';
import { isSpare } from '../identity.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import {
  CONVERGED_ELECTION_TIMEOUTS,
  findConvergenceProblem,
  HealedCluster,
  type NodeOf,
} from './healed-cluster.ts';

/** The deadline for a graceful shutdown. */
const SHUTDOWN_MS = 6000;
/** The deadline for membership changes to complete and for the affected nodes to learn of them. */
const MEMBERSHIP_MS = 40_000;
/** An application's timer may be due in days, which would take too long to simulate. */
const EXPIRY_WAIT_MAX_MS = 30_000;

/**
 * Runs the liveness phase of a state machine. The healed cluster must converge and serve the
 * workload, and all nodes must rebuild the same state after a power failure.
 */
export async function checkRecovery(sim: Simulation, operator: MembershipOperator): Promise<void> {
  const nodes = sim.nodes.filter(({ id }) => !sim.offline.has(id));
  const healing = new HealedCluster(sim, nodes);
  await heal(healing);
  const cluster = new HealedCluster(sim, await settleMembership(healing, operator));
  await checkExpiry(cluster);
  await checkServes(cluster);
  await cluster.checkDatabasesEqual();
  for (const node of cluster.healthy) node.losePower({ kept: 0, torn: 0 });
  for (const node of cluster.healthy) node.start();
  await cluster.checkDatabasesEqual(cluster.replayMs);
}

/** Starts the healthy nodes, kills the others permanently, waits for a leader, and stops the clients. */
export async function heal(cluster: HealedCluster): Promise<void> {
  const { sim, healthy } = cluster;
  for (const node of sim.nodes.filter((candidate) => !healthy.includes(candidate))) {
    node.kill();
    sim.offline.add(node.id);
  }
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
}

/** Waits for convergence and for the requested membership changes. Returns the final members. */
export async function settleMembership<Sim extends Simulation>(
  cluster: HealedCluster<Sim>,
  operator: MembershipOperator,
): Promise<readonly NodeOf<Sim>[]> {
  const { sim, healthy } = cluster;
  const ms = cluster.electionTimeouts(CONVERGED_ELECTION_TIMEOUTS) + sim.plan.clients.timeoutMs;
  const membershipMs = sim.plan.spares.length > 0 ? MEMBERSHIP_MS : 0;
  await cluster.waitUntilResolved(
    Math.max(ms, membershipMs),
    () => findConvergenceProblem(cluster) ?? operator.findPendingChange(healthy),
  );
  operator.stop();
  const configuration = cluster.leader.state?.configuration as Configuration;
  return healthy.filter(({ id }) => !isSpare(id) || isMember(configuration, id));
}

/** Most requests of the fault phase are rejected, so a history without these could prove little. */
async function checkServes(cluster: HealedCluster): Promise<void> {
  const { operations } = cluster.sim.clients;
  const { length } = operations;
  await cluster.sendRandomRequests();
  const answers = operations.slice(length).map(({ answer }) => answer);
  if (answers.some(({ kind }) => kind === 'ok')) return;
  const codes = new Set(answers.map((it) => (it.kind === 'rejected' ? it.code : 'no result')));
  const results = `${answers.length} requests ended with ${[...codes].join(' or ')}`;
  throw new Violation('service', `all ${results} in a healthy cluster`);
}

/** Checks that the next TTL expires even though no client sends a request. */
export async function checkExpiry({ sim, leader }: HealedCluster): Promise<void> {
  const time = leader.stateMachine?.logTime;
  const due = time?.next ?? null;
  if (!time || due === null || due - time.now > EXPIRY_WAIT_MAX_MS) return;
  // A state machine may return a copy, which does not advance.
  const current = () => leader.stateMachine?.logTime ?? time;
  const { drift, settings } = sim.plan;
  // The leader leaves this step between two clock entries, even if the first comes just before the expiry.
  const untilEntryMs = Math.max(due - time.now, 0) + CLOCK_STEP_MS;
  await sim.waitFor(
    untilEntryMs * (1 + drift) + settings.electionMsMax,
    () => (current().next ?? Infinity) > due,
    () => `a TTL due at log time ${due} has not expired; log time is ${current().now}`,
  );
}
