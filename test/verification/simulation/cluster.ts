import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimNode } from '../../../lib/sim/env/node.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { KvRequest, Operation } from '../../../lib/sim/history/operation.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';
import { generatePlan, type Plan } from '../../../lib/sim/plan.ts';
import { Simulation } from '../../../lib/sim/simulation.ts';
import { Violation } from '../../../lib/sim/violation.ts';

/** Between two beats, in simulated ms. */
export const HEARTBEAT_MS = 20;
/** Shortest election timeout; the longest is twice as long. */
export const ELECTION_MS = 200;
export const ELECTION_MS_MAX = 2 * ELECTION_MS;

const GENERATED = generatePlan(1, { keep: [], without: FAULT_NAMES });

const QUIET: Omit<Plan, 'size'> = {
  ...GENERATED,
  spares: [],
  troubleMs: 0,
  loopMs: 0.2,
  threadedPart: 0,
  settings: {
    heartbeatMs: HEARTBEAT_MS,
    electionMsMin: ELECTION_MS,
    electionMsMax: ELECTION_MS_MAX,
    leaseMs: 0.9 * ELECTION_MS,
    diskStallMs: 5 * ELECTION_MS,
    inflightMessagesMax: 64,
    inflightBytesMax: 1 << 20,
    messageBytesMax: 1 << 16,
    windowBytesMax: 1 << 16,
    uncommittedBytesMax: 1 << 20,
    keepEntries: 10,
  },
  network: {
    ...GENERATED.network,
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
    pendingRequests: 10_000,
  },
};

type Section = 'settings' | 'network' | 'disk' | 'snapshots' | 'clients';

/** How a cluster differs from a quiet one. */
export type PlanOverrides = Partial<Omit<Plan, 'size' | Section>> & {
  readonly [P in Section]?: Partial<Plan[P]>;
};

/** A cluster to which nothing happens but what a test says. */
export function quietPlan(size: number, changes: PlanOverrides = {}): Plan {
  return {
    ...QUIET,
    ...changes,
    size,
    settings: { ...QUIET.settings, ...changes.settings },
    network: { ...QUIET.network, ...changes.network },
    disk: { ...QUIET.disk, ...changes.disk },
    snapshots: { ...QUIET.snapshots, ...changes.snapshots },
    clients: { ...QUIET.clients, ...changes.clients },
  };
}

/** Simulated ms in which a leader has to be found. */
const LEADER_MS = 20 * ELECTION_MS;
/** Simulated ms in which servers have to agree on a value. */
const AGREE_MS = 10_000;
/** What is said to one key after another. */
const KEYS = 3;

/**
 * The steps of a test that plays a story on shipped nodes in a simulated world. All of them take simulated
 * time. The rules of each moment are the judge's (streams/simulator/oracle).
 */
export class ScriptedCluster {
  readonly sim: Simulation;
  readonly ids: readonly NodeId[];
  #values = 0;

  constructor(size: number, changes: PlanOverrides = {}) {
    this.sim = new Simulation(quietPlan(size, changes), kvSystem);
    this.ids = this.sim.nodes.map(({ id }) => id);
  }

  get now(): Millis {
    return this.sim.eventQueue.now;
  }

  node(id: NodeId): SimNode {
    return this.sim.node(id);
  }

  get running(): readonly NodeId[] {
    return this.ids.filter((id) => this.node(id).isUp);
  }

  /** The servers that come after `id`, round the circle. */
  after(id: NodeId, steps = 1): NodeId {
    return ((id - 1 + steps) % this.ids.length) + 1;
  }

  start(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).start();
  }

  /** The process ends at once; the page cache of its machine survives. */
  crash(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).kill();
  }

  restart(...ids: readonly NodeId[]): void {
    this.crash(...ids);
    this.start(...ids);
  }

  /** The machines lose power, and with it everything that was not synced. */
  powerCut(...ids: readonly NodeId[]): void {
    for (const id of ids) this.node(id).losePower({ kept: 0, torn: 0 });
  }

  run(ms: Millis): Promise<void> {
    return this.sim.run(this.now + ms);
  }

  async waitFor(
    condition: () => boolean,
    description: string,
    ms: Millis = AGREE_MS,
  ): Promise<void> {
    const from = this.now;
    if (!condition()) await this.sim.run(this.now + ms, condition);
    if (condition()) return;
    throw new Violation(
      'liveness',
      `${description}: not between ${from.toFixed(0)} and ${this.now} ms`,
    );
  }

  /** The one leader of the highest term. */
  async leader(): Promise<NodeId> {
    await this.waitFor(() => this.#findLeader() !== null, 'one server leads', LEADER_MS);
    return this.#findLeader() as NodeId;
  }

  #findLeader(): NodeId | null {
    const states = this.running.flatMap((id) => this.node(id).state ?? []);
    const term = Math.max(...states.map(({ hard }) => hard.term));
    const leaders = states.filter(({ role, hard }) => role.name === 'leader' && hard.term === term);
    return leaders[0]?.id ?? null;
  }

  /** A client asks a server. @returns the id of the request. */
  send(node: NodeId, request: KvRequest, timeoutMs: Millis = ELECTION_MS_MAX): number {
    return this.sim.clients.sendOnce(node, request, timeoutMs);
  }

  /** Waits for the answer to a request, however it ends. */
  async waitForResult(id: number): Promise<Operation<KvRequest>['answer']> {
    const found = () => this.sim.clients.operations.findLast((operation) => operation.id === id);
    await this.waitFor(() => found() !== undefined, `request ${id} ends`);
    return found()?.answer ?? { kind: 'unknown' };
  }

  request(
    node: NodeId,
    request: KvRequest,
    timeoutMs?: Millis,
  ): Promise<Operation<KvRequest>['answer']> {
    return this.waitForResult(this.send(node, request, timeoutMs));
  }

  /** A command that no other is the same as. */
  command(): KvRequest {
    this.#values += 1;
    return { op: 'put', key: `k${1 + (this.#values % KEYS)}`, value: `value ${this.#values}` };
  }

  /**
   * Asks one server after another until one does `ask`, and waits until `count` servers have applied
   * it. @returns its index.
   */
  async replicate(
    count: number,
    request: KvRequest = this.command(),
    timeoutMs?: Millis,
  ): Promise<number> {
    const end = this.now + AGREE_MS;
    while (this.now < end) {
      for (const node of this.running) {
        const id = this.send(node, request, timeoutMs);
        if ((await this.waitForResult(id)).kind !== 'ok') continue;
        const index = this.indexOf(id) as number;
        await this.waitFor(
          () => this.countApplied(index) >= count,
          `${count} servers apply ${index}`,
        );
        return index;
      }
      await this.run(ELECTION_MS / 4);
    }
    throw new Violation('liveness', `no server takes ${JSON.stringify(request)}`);
  }

  /** Where a request is in the log, or null. */
  indexOf(request: number): number | null {
    return this.sim.committed.findLast(({ id }) => id === request)?.index ?? null;
  }

  /** How many servers have applied an entry. */
  countApplied(index: number): number {
    return this.ids.filter((id) => (this.node(id).stateMachine?.applied ?? 0) >= index).length;
  }

  /** All that were named have applied the same, and all there is. */
  async checkConverged(...ids: readonly NodeId[]): Promise<void> {
    const hasAll = (id: NodeId): boolean => {
      const { stateMachine, state } = this.node(id);
      const { committed } = this.sim.checker.oracle;
      return stateMachine?.applied === committed && state?.log.last.index === committed;
    };
    await this.waitFor(() => ids.every(hasAll), `n${ids.join(', n')} have the same log`);
    const digests = new Set(
      ids.map((id) => {
        const { stateMachine } = this.node(id);
        return stateMachine === null ? null : this.sim.system.digest(stateMachine);
      }),
    );
    if (digests.size !== 1) throw new Violation('invariant', 'their databases differ');
    for (const id of ids) this.sim.checker.checkHasCommitted(id);
  }

  /** What lies in the directories of the logs. */
  files(): readonly string[] {
    return this.ids.flatMap((id) => {
      const { disk } = this.node(id).storage;
      return disk.names.map((name) => `n${id} ${name}: ${disk.sizeOf(name)}`);
    });
  }

  term(id: NodeId): number {
    return this.node(id).state?.hard.term ?? 0;
  }

  /** What is wrong with what clients saw, or null. */
  checkHistory(): string | null {
    const { clients, committed, plan, system } = this.sim;
    return system.checkHistory({ operations: clients.operations, committed }, plan);
  }
}
