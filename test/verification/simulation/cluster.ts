import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimServer } from '../../../lib/sim/env/node.ts';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import type { Ask, Operation } from '../../../lib/sim/history/operation.ts';
import { keyValues } from '../../../lib/sim/kv-system.ts';
import { drawPlan, type Plan } from '../../../lib/sim/plan.ts';
import { Simulation } from '../../../lib/sim/simulation.ts';
import { Violation } from '../../../lib/sim/violation.ts';

/** Between two beats, in simulated ms. */
export const HEARTBEAT_MS = 20;
/** Shortest election timeout; the longest is twice as long. */
export const ELECTION_MS = 200;
export const ELECTION_MS_MAX = 2 * ELECTION_MS;

const DRAWN = drawPlan(1, { keep: [], without: FAULT_NAMES });

const QUIET: Omit<Plan, 'size'> = {
  ...DRAWN,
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
    ...DRAWN.network,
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

type Part = 'settings' | 'network' | 'disk' | 'snapshots' | 'clients';

/** How a cluster differs from a quiet one. */
export type Changes = Partial<Omit<Plan, 'size' | Part>> & {
  readonly [P in Part]?: Partial<Plan[P]>;
};

/** A cluster to which nothing happens but what a test says. */
export function quietPlan(size: number, changes: Changes = {}): Plan {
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
export class Cluster {
  readonly sim: Simulation;
  readonly ids: readonly NodeId[];
  #values = 0;

  constructor(size: number, changes: Changes = {}) {
    this.sim = new Simulation(quietPlan(size, changes), keyValues);
    this.ids = this.sim.servers.map(({ id }) => id);
  }

  get now(): Millis {
    return this.sim.agenda.now;
  }

  server(id: NodeId): SimServer {
    return this.sim.server(id);
  }

  get running(): readonly NodeId[] {
    return this.ids.filter((id) => this.server(id).isUp);
  }

  /** The servers that come after `id`, round the circle. */
  after(id: NodeId, places = 1): NodeId {
    return ((id - 1 + places) % this.ids.length) + 1;
  }

  start(...ids: readonly NodeId[]): void {
    for (const id of ids) this.server(id).start();
  }

  /** The process ends at once; the page cache of its machine survives. */
  crash(...ids: readonly NodeId[]): void {
    for (const id of ids) this.server(id).kill();
  }

  restart(...ids: readonly NodeId[]): void {
    this.crash(...ids);
    this.start(...ids);
  }

  /** The machines lose power, and with it everything that was not synced. */
  powerCut(...ids: readonly NodeId[]): void {
    for (const id of ids) this.server(id).losePower({ kept: 0, torn: 0 });
  }

  run(ms: Millis): Promise<void> {
    return this.sim.run(this.now + ms);
  }

  async must(isTrue: () => boolean, what: string, ms: Millis = AGREE_MS): Promise<void> {
    const from = this.now;
    if (!isTrue()) await this.sim.run(this.now + ms, isTrue);
    if (isTrue()) return;
    throw new Violation('liveness', `${what}: not between ${from.toFixed(0)} and ${this.now} ms`);
  }

  /** The one leader of the highest term. */
  async leader(): Promise<NodeId> {
    await this.must(() => this.#led() !== null, 'one server leads', LEADER_MS);
    return this.#led() as NodeId;
  }

  #led(): NodeId | null {
    const states = this.running.flatMap((id) => this.server(id).state ?? []);
    const term = Math.max(...states.map(({ hard }) => hard.term));
    const leaders = states.filter(({ role, hard }) => role.name === 'leader' && hard.term === term);
    return leaders[0]?.id ?? null;
  }

  /** A client asks a server. @returns the id of the request. */
  begin(server: NodeId, ask: Ask, timeoutMs: Millis = ELECTION_MS_MAX): number {
    return this.sim.clients.askOnce(server, ask, timeoutMs);
  }

  /** Waits for the answer to a request, however it ends. */
  async answerTo(id: number): Promise<Operation<Ask>['answer']> {
    const found = () => this.sim.clients.operations.findLast((one) => one.id === id);
    await this.must(() => found() !== undefined, `request ${id} ends`);
    return found()?.answer ?? { kind: 'unknown' };
  }

  ask(server: NodeId, ask: Ask, timeoutMs?: Millis): Promise<Operation<Ask>['answer']> {
    return this.answerTo(this.begin(server, ask, timeoutMs));
  }

  /** A command that no other is the same as. */
  command(): Ask {
    this.#values += 1;
    return { op: 'put', key: `k${1 + (this.#values % KEYS)}`, value: `value ${this.#values}` };
  }

  /**
   * Asks one server after another until one does `ask`, and waits until `count` servers have applied
   * it. @returns its index.
   */
  async agree(count: number, ask: Ask = this.command(), timeoutMs?: Millis): Promise<number> {
    const end = this.now + AGREE_MS;
    while (this.now < end) {
      for (const server of this.running) {
        const id = this.begin(server, ask, timeoutMs);
        if ((await this.answerTo(id)).kind !== 'ok') continue;
        const index = this.indexOf(id) as number;
        await this.must(() => this.applied(index) >= count, `${count} servers apply ${index}`);
        return index;
      }
      await this.run(ELECTION_MS / 4);
    }
    throw new Violation('liveness', `no server takes ${JSON.stringify(ask)}`);
  }

  /** Where a request is in the log, or null. */
  indexOf(request: number): number | null {
    return this.sim.committed.findLast(({ id }) => id === request)?.index ?? null;
  }

  /** How many servers have applied an entry. */
  applied(index: number): number {
    return this.ids.filter((id) => (this.server(id).machine?.applied ?? 0) >= index).length;
  }

  /** All that were named have applied the same, and all there is. */
  async alike(...ids: readonly NodeId[]): Promise<void> {
    const hasAll = (id: NodeId): boolean => {
      const { machine, state } = this.server(id);
      const { committed } = this.sim.judge.oracle;
      return machine?.applied === committed && state?.log.last.index === committed;
    };
    await this.must(() => ids.every(hasAll), `n${ids.join(', n')} have the same log`);
    const digests = new Set(
      ids.map((id) => {
        const { machine } = this.server(id);
        return machine === null ? null : this.sim.subject.digest(machine);
      }),
    );
    if (digests.size !== 1) throw new Violation('invariant', 'their databases differ');
    for (const id of ids) this.sim.judge.remembers(id);
  }

  /** What lies in the directories of the logs. */
  files(): readonly string[] {
    return this.ids.flatMap((id) => {
      const { disk } = this.server(id).storage;
      return disk.names.map((name) => `n${id} ${name}: ${disk.sizeOf(name)}`);
    });
  }

  term(id: NodeId): number {
    return this.server(id).state?.hard.term ?? 0;
  }

  /** What is wrong with what clients saw, or null. */
  wrongInHistory(): string | null {
    const { clients, committed, plan, subject } = this.sim;
    return subject.checkHistory({ operations: clients.operations, committed }, plan);
  }
}
