import { OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { isMember } from '../../raft/membership/quorum.ts';
import { committedVersion, hasLostVote } from '../../raft/state/configurations.ts';
import type { Configuration, Millis, NodeId } from '../../raft/types.ts';
import { majority } from '../../util/majority.ts';
import type { SimNode } from '../env/node.ts';
import { checkDiskRollback, checkDuplicateProcess } from '../faults/identity-faults.ts';
import type { MembershipOperator } from '../faults/membership-changes.ts';
import { isSpare } from '../identity.ts';
import { derivePrng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { checkAvailability } from './latency.ts';
import { isQuorum } from './members.ts';

/**
 * Deadlines after the faults end, in maximum election timeouts: to elect a leader, and to converge.
 */
const LEADER_ELECTIONS = 20;
const CONVERGED_ELECTIONS = 60;
/** After converging, the term must stay the same for this many maximum election timeouts. */
const STABLE_ELECTIONS = 10;
/** The deadline for a graceful shutdown. */
const SHUTDOWN_MS = 6000;
/** The deadline for membership changes to complete and for the affected nodes to learn of them. */
const MEMBERSHIP_MS = 40_000;
/**
 * The deadline for a watch to catch up. It allows for event timeouts and for pages of one change.
 */
const WATCH_MS = 60_000;

/** The nodes that were healed after the fault phase, with helpers for checking their liveness. */
export class HealedCluster {
  readonly sim: Simulation;
  readonly healthy: readonly SimNode[];

  constructor(sim: Simulation, healthy: readonly SimNode[]) {
    this.sim = sim;
    this.healthy = healthy;
  }

  get leader(): SimNode {
    const leader = this.healthy.find(({ isLeader }) => isLeader);
    if (leader) return leader;
    throw new Violation('service', 'a healthy cluster has no leader');
  }

  without(node: SimNode): readonly SimNode[] {
    return this.healthy.filter((other) => other !== node);
  }

  /** Returns true if `nodes` form a quorum in the leader's configuration. */
  isQuorum(nodes: readonly SimNode[]): boolean {
    const configuration = this.leader.state?.configuration as Configuration;
    return isQuorum(configuration, (id) => nodes.some((node) => node.id === id));
  }

  electionTimeouts(count: number): Millis {
    return count * this.sim.plan.settings.electionMsMax;
  }

  /** The time within which a connected quorum must have a leader. */
  get leaderDeadlineMs(): Millis {
    return this.electionTimeouts(LEADER_ELECTIONS);
  }

  /** Runs the simulation for `ms`, or until `isDone` returns true. */
  run(ms: Millis, isDone?: () => boolean): Promise<void> {
    return this.sim.run(this.sim.eventQueue.now + ms, isDone);
  }

  /** Sends `count` random requests to a node at once. Returns the ID of the first. */
  sendRequests({ id }: SimNode, count: number, timeoutMs: Millis): number {
    const ids = Array.from({ length: count }, () => this.sim.clients.sendOnce(id, null, timeoutMs));
    return ids[0] ?? 0;
  }

  /** Runs until `findProblem` returns null, and fails if that takes longer than `ms`. */
  waitUntilResolved(ms: Millis, findProblem: () => string | null): Promise<void> {
    return this.sim.waitFor(
      ms,
      () => findProblem() === null,
      () => `${findProblem()}, ${Math.round(ms)} ms after the faults ended`,
    );
  }

  /** Clears all disk faults and waits for slow syncs to finish. */
  async healDisks(): Promise<void> {
    for (const { storage } of this.healthy) storage.heal();
    await this.sim.run(
      Math.max(this.sim.eventQueue.now, ...this.healthy.map((node) => node.storage.busyUntil)),
    );
  }

  /** Waits until every healthy node has applied every committed entry. */
  waitForConvergence(): Promise<void> {
    return this.waitUntilResolved(this.electionTimeouts(CONVERGED_ELECTIONS), () =>
      findConvergenceProblem(this),
    );
  }

  /** Waits for convergence, and then for clients to reconnect to restarted nodes. */
  async waitUntilReady(): Promise<void> {
    await this.waitForConvergence();
    await this.run(2 * this.sim.plan.network.reconnectMs);
  }

  /** Checks that the term of `nodes` does not change for `ms`, so there is no needless election. */
  async checkTermsStable(nodes: readonly SimNode[], ms: Millis, when: string): Promise<void> {
    const terms = nodes.map(({ state }) => state?.hard.term);
    await this.run(ms);
    nodes.forEach(({ id, state }, i) => {
      if (state?.hard.term === terms[i]) return;
      const change = `from term ${terms[i]} to ${state?.hard.term}`;
      throw new Violation('service', `n${id} moved ${change} ${when}`);
    });
  }

  /** Waits for convergence, and then checks that all databases are equal. */
  async checkDatabasesEqual(): Promise<void> {
    const { checker, system } = this.sim;
    await this.waitForConvergence();
    for (const { id } of this.healthy) checker.checkHasCommitted(id);
    const digests = this.healthy.map(
      ({ stateMachine }) => stateMachine && system.digest(stateMachine),
    );
    const other = this.healthy[digests.findIndex((digest) => digest !== digests[0])];
    if (other)
      throw new Violation('invariant', `the database of n${other.id} differs from the others`);
  }
}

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
  for (const workload of sim.recipes) await workload.checkLiveness();
  const ms = cluster.electionTimeouts(CONVERGED_ELECTIONS) + sim.plan.clients.timeoutMs;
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

async function checkHealedCluster(cluster: HealedCluster): Promise<void> {
  const { sim, healthy } = cluster;
  await cluster.checkTermsStable(
    healthy,
    cluster.electionTimeouts(STABLE_ELECTIONS),
    'in a healthy cluster',
  );
  await checkExpiry(cluster);
  await checkAvailability(cluster);
  await cluster.checkDatabasesEqual();
  await cluster.waitUntilResolved(WATCH_MS, () => sim.watches.missing);
  const { leader } = cluster;
  const isUpgraded = leader.state && committedVersion(leader.state) > OLDEST_VERSION;
  // Cut the power to all nodes. Every acknowledged write must survive.
  for (const node of healthy) node.losePower({ kept: 0, torn: 0 });
  // If the cluster was upgraded, restart one node with the old version, which must be rejected.
  if (isUpgraded && sim.plan.old.length > 0) leader.version = OLDEST_VERSION;
  for (const node of healthy) node.start();
  await cluster.checkDatabasesEqual();
  await cluster.waitUntilReady();
  await checkDuplicateProcess(cluster);
  await cluster.checkDatabasesEqual();
  await checkDiskRollback(cluster);
}

/** Checks that the next TTL expires even though no client sends a request. */
async function checkExpiry({ sim, leader }: HealedCluster): Promise<void> {
  const time = leader.stateMachine?.logTime;
  const due = time?.next ?? null;
  if (!time || due === null) return;
  const { drift, settings } = sim.plan;
  await sim.waitFor(
    (due - time.now) * (1 + drift) + settings.electionMsMax,
    () => time.next === null || time.next > due,
    () => `a TTL due at log time ${due} has not expired; log time is ${time.now}`,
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
  const possible = checker
    .possibleConfigurations()
    .flatMap((candidate) => operator.withVoteChanges(candidate))
    .flatMap((candidate) => [candidate, operator.withoutRemoved(candidate)]);
  let healthy: readonly SimNode[] = recoverable;
  for (const candidate of prng.happens(0.4) ? prng.some(recoverable, surplus) : []) {
    const remaining = healthy.filter((node) => node !== candidate);
    const stays = (id: NodeId): boolean => remaining.some((node) => node.id === id);
    if (possible.every((configuration) => isQuorum(configuration, stays))) healthy = remaining;
  }
  for (const node of nodes.filter((candidate) => !healthy.includes(candidate))) {
    node.kill();
    offline.add(node.id);
    unrecoverable.set(node.id, 'stays down permanently');
  }
  return healthy;
}

/** Returns the reason why the cluster has not converged, or null if it has. */
function findConvergenceProblem({ sim, healthy }: HealedCluster): string | null {
  const leader = healthy.find(({ isLeader }) => isLeader);
  const state = leader?.state;
  if (state?.role.name !== 'leader') return 'there is no leader';
  if (state.configuration.outgoing.length > 0) return 'the configuration is still joint';
  if (hasLostVote(state)) return `n${leader?.id} was removed and has not stepped down`;
  if (sim.clients.pendingCount > 0) return `${sim.clients.pendingCount} requests have no reply`;
  for (const node of healthy) {
    const { id, state: nodeState, stateMachine, isServing } = node;
    if (isSpare(id) && !isMember(state.configuration, id)) continue;
    if (!node.isVersionRecordedIn(state))
      return `the version of n${id} is not recorded in the configuration`;
    if (!isServing || !nodeState || node.isShuttingDown) return `n${id} is not serving`;
    if (nodeState.status.leader !== leader?.id) return `n${id} does not know the leader`;
    const { last } = nodeState.log;
    if (nodeState.hard.term !== state.hard.term) return `n${id} is in term ${nodeState.hard.term}`;
    if (last.index !== state.log.last.index) return `the log of n${id} ends at ${last.index}`;
    if (nodeState.commit !== last.index)
      return `n${id} has committed ${nodeState.commit} of ${last.index} entries`;
    if (stateMachine?.applied !== nodeState.commit)
      return `n${id} has applied only ${stateMachine?.applied} entries`;
    const progress = state.role.progress.get(id);
    if (progress && progress.match !== last.index)
      return `the leader's match index for n${id} is ${progress.match}`;
    if (progress && progress.inflight.length > 0) return `messages to n${id} are still in flight`;
  }
  return null;
}
