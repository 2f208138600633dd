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

/** Longest election timeouts from the end of trouble until there is a leader, and until all is well. */
const LEADER_ELECTIONS = 20;
const CONVERGED_ELECTIONS = 60;
/** For so many of them nobody may have to be elected after that. */
const STABLE_ELECTIONS = 10;
/** A process stops within so long. */
const SHUTDOWN_MS = 6000;
/** Servers are added and removed, and those that are hear of it, within so long. */
const MEMBERSHIP_MS = 40_000;
/** In peace a watch has everything within so long: silences of the event feed, and pages of one. */
const WATCH_MS = 60_000;

/** Servers that nothing ails any more, and what everybody needs who looks whether they are well. */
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

  /** True if `servers` decide by themselves, by the word of whoever leads. */
  isQuorum(nodes: readonly SimNode[]): boolean {
    const configuration = this.leader.state?.configuration as Configuration;
    return isQuorum(configuration, (id) => nodes.some((node) => node.id === id));
  }

  electionTimeouts(count: number): Millis {
    return count * this.sim.plan.settings.electionMsMax;
  }

  /** Within so long there is a leader whom a quorum can follow. */
  get leaderDeadlineMs(): Millis {
    return this.electionTimeouts(LEADER_ELECTIONS);
  }

  /** Goes on for `ms`, or until `isOver`. */
  run(ms: Millis, isDone?: () => boolean): Promise<void> {
    return this.sim.run(this.sim.eventQueue.now + ms, isDone);
  }

  /** Clients ask a server all at once. @returns the id of the first request. */
  sendRequests({ id }: SimNode, count: number, timeoutMs: Millis): number {
    const ids = Array.from({ length: count }, () => this.sim.clients.sendOnce(id, null, timeoutMs));
    return ids[0] ?? 0;
  }

  /** @param unrest why it has not come right, or null. */
  waitUntilResolved(ms: Millis, findProblem: () => string | null): Promise<void> {
    return this.sim.waitFor(
      ms,
      () => findProblem() === null,
      () => `${findProblem()}, ${Math.round(ms)} ms after the faults ended`,
    );
  }

  /** Nothing ails their disks any more, and what was slow is over. */
  async healDisks(): Promise<void> {
    for (const { storage } of this.healthy) storage.heal();
    await this.sim.run(
      Math.max(this.sim.eventQueue.now, ...this.healthy.map((node) => node.storage.busyUntil)),
    );
  }

  /** Until everybody has all that is committed. */
  waitForConvergence(): Promise<void> {
    return this.waitUntilResolved(this.electionTimeouts(CONVERGED_ELECTIONS), () =>
      findConvergenceProblem(this),
    );
  }

  /** The same, and clients are connected to who has just begun. */
  async waitUntilReady(): Promise<void> {
    await this.waitForConvergence();
    await this.run(2 * this.sim.plan.network.reconnectMs);
  }

  /** Whoever leads by the word of `servers` leads on: nobody is elected without a cause. */
  async checkTermsStable(nodes: readonly SimNode[], ms: Millis, when: string): Promise<void> {
    const terms = nodes.map(({ state }) => state?.hard.term);
    await this.run(ms);
    nodes.forEach(({ id, state }, i) => {
      if (state?.hard.term === terms[i]) return;
      const change = `from term ${terms[i]} to ${state?.hard.term}`;
      throw new Violation('service', `n${id} moved ${change} ${when}`);
    });
  }

  /** Once all have what was committed, their databases are equal. */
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

/** Peace: a majority is healed for good, all others stay as they are. It must come right in time. */
export async function runLivenessPhase(
  sim: Simulation,
  operator: MembershipOperator,
): Promise<void> {
  const healthy = chooseHealthyNodes(sim, operator);
  const cluster = new HealedCluster(sim, healthy);
  // those that were asked to stop may take their time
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
  // whoever takes part now does so to the end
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
  // the power fails everywhere, and everything that was promised is there when it is back
  for (const node of healthy) node.losePower({ kept: 0, torn: 0 });
  // where programs were upgraded an older one comes back, which must be refused
  if (isUpgraded && sim.plan.old.length > 0) leader.version = OLDEST_VERSION;
  for (const node of healthy) node.start();
  await cluster.checkDatabasesEqual();
  await cluster.waitUntilReady();
  await checkDuplicateProcess(cluster);
  await cluster.checkDatabasesEqual();
  await checkDiskRollback(cluster);
}

/** In peace whatever has lived its time ends, although nobody asks for anything. */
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
 * Some majority of those that can come back.
 *
 * @throws {Error} if too many disks are beyond repair, which a script never brings about: then
 *   waiting for an operator is all a cluster can do, and the run would prove nothing.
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

/** Why the servers have not come to rest, or null. */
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
