import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import { createRaftSettings, type RaftConfig } from '../../../lib/server/startup/boot.ts';
import { HEARTBEAT_LINK, PEER_LINK } from '../../../lib/sim/env/connections.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { Operation } from '../../../lib/sim/history/operation.ts';
import type { Plan } from '../../../lib/sim/plan.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { DatabasePlan } from '../database-plan.ts';
import type { FullNode } from '../env/node.ts';
import type { KvRequest } from '../history/kv-request.ts';
import { kvSystem } from '../kv-system.ts';
import { finishWithin } from '../library/finish.ts';
import { generateSeedPlan } from '../seed-cycle.ts';
import { FullSimulation } from '../simulation.ts';

/** The heartbeat interval, in simulated milliseconds. */
export const HEARTBEAT_MS = 20;
/** The minimum election timeout. The maximum is twice as long. */
export const ELECTION_MS = 200;
export const ELECTION_MS_MAX = 2 * ELECTION_MS;

const BASE_PLAN = generateSeedPlan(1, { keep: [], without: FAULT_NAMES });

const CONFIG: RaftConfig = {
  raft: {
    heartbeat: HEARTBEAT_MS,
    election: [ELECTION_MS, ELECTION_MS_MAX],
    clockDrift: 10,
    diskStall: 5 * ELECTION_MS,
    inflightMessages: 64,
    inflightBytes: 1 << 20,
    messageBytes: 1 << 16,
    windowBytes: 1 << 16,
    uncommittedBytes: 1 << 20,
  },
  snapshot: { keepEntries: 10 },
};

const FAULT_FREE_PLAN: Omit<DatabasePlan, 'size'> = {
  ...BASE_PLAN,
  spares: [],
  troubleMs: 0,
  loopMs: 0.2,
  threadedPart: 0,
  config: CONFIG,
  hasQueueDrills: false,
  settings: createRaftSettings(CONFIG),
  network: {
    ...BASE_PLAN.network,
    delayMs: 2,
    messagesMax: 1024,
    detectMs: ELECTION_MS,
    reconnectMs: 5,
  },
  disk: { syncMs: 2, inThreadBytes: 0, segmentBytes: 8192, idleMs: 50, lateReadMs: 0 },
  snapshots: {
    everyEntries: Number.POSITIVE_INFINITY,
    everyBytes: Number.POSITIVE_INFINITY,
    keepBytes: Number.POSITIVE_INFINITY,
    chunkBytes: 500,
  },
  database: {
    coldKeys: 0,
    historyRevs: 50,
    writeBack: { rows: 32, bytes: 64 * 1024, generationBytes: 4096 },
  },
  clients: {
    connections: 1,
    perConnection: 1,
    keys: 3,
    thinkMs: 5,
    timeoutMs: 5 * ELECTION_MS,
    paddingBytes: 0,
    hasTransactions: false,
    hasLeaseReads: false,
    hasSessions: false,
    hasLeases: false,
    ttlMs: 1000,
    hasPrograms: false,
    isWatched: false,
    hasChannels: false,
    hasOrderedCalls: false,
    pendingRequests: 10_000,
  },
};

type Answer = Operation<KvRequest>['answer'];
type Section = 'settings' | 'network' | 'disk' | 'snapshots' | 'database' | 'clients';

/** Overrides for the fault-free plan. */
export type PlanOverrides = Partial<Omit<Plan, 'size' | Section>> & {
  readonly [P in Section]?: Partial<DatabasePlan[P]>;
};

/** Returns a plan without faults, so that the test controls every fault. */
export function quietPlan(size: number, changes: PlanOverrides = {}): DatabasePlan {
  return {
    ...FAULT_FREE_PLAN,
    ...changes,
    size,
    settings: { ...FAULT_FREE_PLAN.settings, ...changes.settings },
    network: { ...FAULT_FREE_PLAN.network, ...changes.network },
    disk: { ...FAULT_FREE_PLAN.disk, ...changes.disk },
    snapshots: { ...FAULT_FREE_PLAN.snapshots, ...changes.snapshots },
    database: { ...FAULT_FREE_PLAN.database, ...changes.database },
    clients: { ...FAULT_FREE_PLAN.clients, ...changes.clients },
  };
}

/** The deadline for electing a leader, in simulated milliseconds. */
const LEADER_DEADLINE_MS = 20 * ELECTION_MS;
/** The deadline for replicating a value, in simulated milliseconds. */
const REPLICATION_DEADLINE_MS = 10_000;
/** The deadline for a call of the client library, in simulated milliseconds. */
export const CALL_DEADLINE_MS = 60_000;
/** The number of keys that generated writes cycle through. */
const KEYS = 3;

/**
 * A simulated cluster that a test drives step by step, in simulated time. The checkers in
 * lib/sim/checkers verify the invariants throughout.
 */
export class ScriptedCluster {
  readonly sim: FullSimulation;
  readonly ids: readonly NodeId[];
  #writeCount = 0;

  constructor(size: number, changes: PlanOverrides = {}) {
    this.sim = new FullSimulation(quietPlan(size, changes), kvSystem);
    this.ids = this.sim.nodes.map(({ id }) => id);
  }

  get now(): Millis {
    return this.sim.eventQueue.now;
  }

  node(id: NodeId): FullNode {
    return this.sim.node(id);
  }

  get running(): readonly NodeId[] {
    return this.ids.filter((id) => this.node(id).isUp);
  }

  /** Returns the node that is `steps` after `id`, wrapping around. */
  after(id: NodeId, steps = 1): NodeId {
    return ((id - 1 + steps) % this.ids.length) + 1;
  }

  peersOf(id: NodeId): NodeId[] {
    return this.ids.filter((other) => other !== id);
  }

  start(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).start();
  }

  /** Kills the processes. The page cache survives. */
  crash(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).kill();
  }

  restart(...ids: readonly NodeId[]): void {
    this.crash(...ids);
    this.start(...ids);
  }

  /** Cuts the power to the hosts, which lose all unsynced data. */
  powerCut(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).losePower({ kept: 0, torn: 0 });
  }

  stallDisks(ids: readonly NodeId[], ms: Millis): void {
    for (const id of ids) this.node(id).storage.injectFaults({ stalledUntil: this.now + ms });
  }

  /**
   * Holds back what `from` sends to `to`, by default both peer messages and published heartbeats.
   * Returns a function that releases them.
   */
  silence(from: NodeId, to: NodeId, names = [PEER_LINK, HEARTBEAT_LINK]): () => void {
    const { connections } = this.sim.network;
    const unblocks = names.map((name) => connections.find(name, from, to)?.block('blackhole'));
    return () => {
      for (const unblock of unblocks) unblock?.();
    };
  }

  /** Holds back everything between a node and its peers. Returns a function that ends the fault. */
  isolate(id: NodeId): () => void {
    return this.sim.network.cutBetween(id, this.peersOf(id));
  }

  run(ms: Millis): Promise<void> {
    return this.sim.run(this.now + ms);
  }

  async waitFor(
    condition: () => boolean,
    description: string,
    ms: Millis = REPLICATION_DEADLINE_MS,
  ): Promise<void> {
    const startMs = this.now;
    if (!condition()) await this.sim.run(this.now + ms, condition);
    if (condition()) return;
    throw new Violation(
      'liveness',
      `expected that ${description} between ${startMs.toFixed(0)} and ${this.now} ms`,
    );
  }

  /** Runs the cluster until a call of the client library has returned. */
  async complete<T>(call: Promise<T>): Promise<T> {
    const failure = `a call of the client library did not return within ${CALL_DEADLINE_MS} ms`;
    await finishWithin(this.sim, CALL_DEADLINE_MS, call, failure);
    return call;
  }

  /** Waits for a leader in the highest term, and returns its ID. */
  async leader(): Promise<NodeId> {
    const hasLeader = (): boolean => this.#findLeader() !== null;
    await this.waitFor(hasLeader, 'a leader is elected', LEADER_DEADLINE_MS);
    return this.#findLeader() as NodeId;
  }

  #findLeader(): NodeId | null {
    const states = this.running.flatMap((id) => this.node(id).state ?? []);
    const term = Math.max(...states.map(({ hard }) => hard.term));
    const leaders = states.filter(({ role, hard }) => role.name === 'leader' && hard.term === term);
    return leaders[0]?.id ?? null;
  }

  /** Sends a request to a node, and returns the request ID. */
  send(node: NodeId, request: KvRequest, timeoutMs: Millis = ELECTION_MS_MAX): number {
    return this.sim.clients.sendOnce(node, request, timeoutMs);
  }

  /** Waits for the result of a request, whether or not it succeeds. */
  async waitForResult(id: number): Promise<Answer> {
    const findOperation = () =>
      this.sim.clients.operations.findLast((operation) => operation.id === id);
    await this.waitFor(() => findOperation() !== undefined, `request ${id} completes`);
    return findOperation()?.answer ?? { kind: 'unknown' };
  }

  request(node: NodeId, request: KvRequest, timeoutMs?: Millis): Promise<Answer> {
    return this.waitForResult(this.send(node, request, timeoutMs));
  }

  /** Returns a write with a unique value. */
  command(): KvRequest {
    this.#writeCount += 1;
    return {
      op: 'put',
      key: `k${1 + (this.#writeCount % KEYS)}`,
      value: `value ${this.#writeCount}`,
    };
  }

  /**
   * Sends `request` to one node after another until it succeeds, and waits until `count` nodes have
   * applied it. Returns its log index.
   */
  async replicate(
    count: number,
    request: KvRequest = this.command(),
    timeoutMs?: Millis,
  ): Promise<number> {
    const end = this.now + REPLICATION_DEADLINE_MS;
    while (this.now < end) {
      for (const node of this.running) {
        const id = this.send(node, request, timeoutMs);
        if ((await this.waitForResult(id)).kind !== 'ok') continue;
        const index = this.indexOf(id) as number;
        const isApplied = (): boolean => this.countApplied(index) >= count;
        await this.waitFor(isApplied, `${count} nodes apply entry ${index}`);
        return index;
      }
      await this.run(ELECTION_MS / 4);
    }
    throw new Violation('liveness', `no node accepted ${JSON.stringify(request)}`);
  }

  /** Returns the log index of a request, or null if it is not committed. */
  indexOf(requestId: number): number | null {
    return this.sim.committed.findLast(({ id }) => id === requestId)?.index ?? null;
  }

  /** Returns the number of nodes that have applied the entry at `index`. */
  countApplied(index: number): number {
    return this.ids.filter((id) => (this.node(id).stateMachine?.applied ?? 0) >= index).length;
  }

  /**
   * Waits until the given nodes have applied all committed entries, and compares their databases.
   */
  async checkConverged(...ids: readonly NodeId[]): Promise<void> {
    const isCaughtUp = (id: NodeId): boolean => {
      const { stateMachine, state } = this.node(id);
      const { committed } = this.sim.checker.oracle;
      return stateMachine?.applied === committed && state?.log.last.index === committed;
    };
    await this.waitFor(() => ids.every(isCaughtUp), `n${ids.join(', n')} have the same log`);
    const digests = new Set(
      ids.map((id) => {
        const { stateMachine } = this.node(id);
        return stateMachine === null ? null : this.sim.system.digest(stateMachine);
      }),
    );
    if (digests.size !== 1) throw new Violation('invariant', 'the databases differ');
    for (const id of ids) this.sim.checker.checkHasCommitted(id);
  }

  term(id: NodeId): number {
    return this.node(id).state?.hard.term ?? 0;
  }

  /** Checks the replies that clients have received against the committed log. */
  checkHistory(): void {
    const { clients, committed, plan, system } = this.sim;
    const problem = system.checkHistory({ operations: clients.operations, committed }, plan);
    if (problem !== null) throw new Violation('history', problem);
  }
}
