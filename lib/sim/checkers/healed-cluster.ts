import { isMember } from '../../raft/membership/quorum.ts';
import { hasLostVote } from '../../raft/state/configurations.ts';
import type { Millis } from '../../raft/types.ts';
import { isSpare } from '../identity.ts';
import { derivePrng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';

/**
 * Deadlines after the faults end, in maximum election timeouts: to elect a leader, and to converge.
 */
const LEADER_ELECTION_TIMEOUTS = 20;
export const CONVERGED_ELECTION_TIMEOUTS = 60;
/** Besides the read, a segment takes one event loop iteration to apply, and two for a flush. */
const LOOPS_PER_SEGMENT = 3;
/** The number of requests that are sent at once, and the pause in which something can expire. */
const BURST = { requests: 3, pauseMs: 3 };
const BURSTS_PER_ROUND = 100;

export type NodeOf<Sim extends Simulation> = Sim['nodes'][number];

/** The nodes that were healed after the fault phase, with helpers for checking their liveness. */
export class HealedCluster<Sim extends Simulation = Simulation> {
  readonly sim: Sim;
  readonly healthy: readonly NodeOf<Sim>[];

  constructor(sim: Sim, healthy: readonly NodeOf<Sim>[]) {
    this.sim = sim;
    this.healthy = healthy;
  }

  get leader(): NodeOf<Sim> {
    const leader = this.healthy.find(({ isLeader }) => isLeader);
    if (leader) return leader;
    throw new Violation('service', 'a healthy cluster has no leader');
  }

  electionTimeouts(count: number): Millis {
    return count * this.sim.plan.settings.electionMsMax;
  }

  /** The time within which a connected quorum must have a leader. */
  get leaderDeadlineMs(): Millis {
    return this.electionTimeouts(LEADER_ELECTION_TIMEOUTS);
  }

  /**
   * The time that the longest log takes to replay. A node reads one segment at a time, and a simulated
   * segment may hold a single entry, so a long run without snapshots needs many election timeouts.
   */
  get replayMs(): Millis {
    const { disk, loopMs } = this.sim.plan;
    const counts = this.healthy.map(
      ({ storage }) => storage.disk.names.filter((name) => name.endsWith('.wal')).length,
    );
    return Math.max(...counts) * (disk.syncMs + LOOPS_PER_SEGMENT * loopMs);
  }

  /** Runs the simulation for `ms`, or until `isDone` returns true. */
  run(ms: Millis, isDone?: () => boolean): Promise<void> {
    return this.sim.run(this.sim.eventQueue.now + ms, isDone);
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

  /**
   * Waits until every healthy node has applied every committed entry.
   *
   * @param replayMs the additional time for nodes that rebuild their databases after a power failure.
   */
  waitForConvergence(replayMs: Millis = 0): Promise<void> {
    const ms = this.electionTimeouts(CONVERGED_ELECTION_TIMEOUTS) + replayMs;
    return this.waitUntilResolved(ms, () => findConvergenceProblem(this));
  }

  /** Waits for convergence, and then for clients to reconnect to restarted nodes. */
  async waitUntilReady(replayMs: Millis = 0): Promise<void> {
    await this.waitForConvergence(replayMs);
    await this.run(2 * this.sim.plan.network.reconnectMs);
  }

  /** Sends one round of the workload's requests. */
  async sendRandomRequests(): Promise<void> {
    const { sim, healthy, leaderDeadlineMs } = this;
    const { clients } = sim;
    const prng = derivePrng(sim.plan.seed, 'queue requests', clients.operations.length);
    for (let i = 0; i < BURSTS_PER_ROUND; i += 1) {
      const { id } = prng.pick(healthy);
      const send = (): number => clients.sendOnce(id, null, leaderDeadlineMs);
      const ids = Array.from({ length: BURST.requests }, send);
      await this.run(2 * leaderDeadlineMs, () => !ids.some((it) => clients.isPending(it)));
      await this.run(BURST.pauseMs);
    }
    await this.waitUntilReady();
  }

  /** Waits for convergence, and then checks that all databases are equal. */
  async checkDatabasesEqual(replayMs: Millis = 0): Promise<void> {
    const { system } = this.sim;
    await this.waitForConvergence(replayMs);
    const digests = this.healthy.map(
      ({ stateMachine }) => stateMachine && system.digest(stateMachine),
    );
    const other = this.healthy[digests.findIndex((digest) => digest !== digests[0])];
    if (other)
      throw new Violation('invariant', `the database of n${other.id} differs from the others`);
  }
}

/** Returns the reason why the cluster has not converged, or null if it has. */
export function findConvergenceProblem({ sim, healthy }: HealedCluster): string | null {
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
