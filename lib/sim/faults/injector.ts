import { NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { SimLink } from '../env/connections.ts';
import type { CrashOptions } from '../env/memory-file.ts';
import type { SimNode } from '../env/node.ts';
import type { SimAddress } from '../identity.ts';
import { derivePrng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import type { Fault } from './kinds.ts';
import { MembershipOperator } from './membership-changes.ts';
import type { ActionOf, FaultAction, FaultTable, SCHEDULED_FAULTS } from './schedule.ts';

/** Faults that are counted when they take effect rather than when they are injected. */
const COUNTED_LATER = ['ioError', 'lie', 'stall', 'full', 'boundary', 'wipe', 'commitCut'];

/** The handler for each fault of a table. A handler returns false if the fault had no effect. */
export type FaultHandlers<Table extends FaultTable, Node extends SimNode = SimNode> = {
  readonly [F in keyof Table]: (node: Node, action: ActionOf<Table> & { fault: F }) => unknown;
};

export type FaultHandler = (node: SimNode, action: FaultAction) => unknown;

/** Injects the faults in a plan's schedule, each at its time. */
export class FaultInjector {
  protected readonly sim: Simulation;
  /** The functions that end the active faults. `stop` calls them early. */
  readonly #activeFaults = new Set<() => void>();
  /** The operator keeps retrying in the liveness phase, until its changes are complete. */
  readonly operator: MembershipOperator;
  /** Durations of the `commitCut` faults that are waiting for a leader to commit a write. */
  readonly #commitCuts: Millis[] = [];
  protected isStopped = false;

  constructor(sim: Simulation, operator = new MembershipOperator(sim)) {
    this.sim = sim;
    this.operator = operator;
  }

  async runFaultPhase(): Promise<void> {
    this.start();
    await this.sim.run(this.sim.plan.troubleMs);
    this.stop();
  }

  /** @param actions Their times count from now. */
  start(actions: readonly FaultAction[] = this.sim.plan.actions): void {
    const { eventQueue, faults, plan } = this.sim;
    if (plan.drift > 0) faults.drift += 1;
    this.sim.addTracer({ onTurn: (_at, id, _turn, output) => this.#cutOnCommit(id, output) });
    for (const action of actions) {
      eventQueue.after(action.at, () => {
        if (!this.isStopped) this.#inject(action);
      });
    }
  }

  /** Stops injecting faults and ends the active ones. Nodes that are down stay down. */
  stop(): void {
    this.isStopped = true;
    for (const end of [...this.#activeFaults]) end();
    this.sim.network.heal();
    for (const node of this.sim.nodes) {
      node.host.resume();
      node.storage.heal();
      node.version = NEWEST_VERSION;
    }
  }

  /** Calls `end` after `ms`, or when the fault phase ends, whichever comes first. */
  protected endAfter(ms: Millis, end: () => void): void {
    const endOnce = (): void => {
      if (this.#activeFaults.delete(endOnce)) end();
    };
    this.#activeFaults.add(endOnce);
    this.sim.eventQueue.after(ms, endOnce);
  }

  /**
   * Like `endAfter`, for a fault during which the node is not required to reply to its clients.
   */
  protected endOutageAfter({ host }: SimNode, ms: Millis, end: () => void): void {
    this.endAfter(ms, host.startOutage());
    this.endAfter(ms, end);
  }

  /** Restarts the node after `ms`, unless the fault phase has ended by then. */
  protected restart(node: SimNode, ms: Millis): void {
    this.sim.eventQueue.after(ms, () => {
      if (!this.isStopped && !this.sim.offline.has(node.id)) node.start();
    });
  }

  #inject(action: FaultAction): void {
    const { whom, fault } = action;
    const [leader] = whom.leader ? this.sim.leaders : [];
    const node = leader ?? this.sim.node(whom.id);
    const isInjected =
      this.getHandler(fault)(node, action) !== false && !COUNTED_LATER.includes(fault);
    if (isInjected) this.sim.faults[fault] += 1;
  }

  protected getHandler(fault: Fault): FaultHandler {
    return this.#handlers[fault as keyof typeof SCHEDULED_FAULTS] as FaultHandler;
  }

  readonly #handlers: FaultHandlers<typeof SCHEDULED_FAULTS> = {
    kill: (node, { downMs }) => {
      node.kill();
      this.restart(node, downMs);
    },
    leave: (node) => {
      if (!node.isServing || node.isShuttingDown) return false;
      return node.shutDown();
    },
    power: (node, action) => this.#losePower(node, action, action.downMs),
    blackout: (_, action) => {
      const prng = derivePrng(this.sim.plan.seed, 'blackout', action.at);
      for (const node of this.sim.nodes)
        this.#losePower(node, action, action.downMs + prng.between(0, action.spreadMs));
    },
    boundary: (node, { fault, operations, losesPower, downMs, kept, torn }) => {
      const crash = (): void => {
        this.sim.trace('onNote', node.id, 'crashes just before a disk operation');
        if (losesPower) node.losePower({ kept, torn });
        else node.kill();
        this.restart(node, downMs);
      };
      node.storage.injectFaults({ failure: { fault, operations, crash } });
    },
    ioError: ({ storage }, { fault, operations }) =>
      storage.injectFaults({ failure: { fault, operations } }),
    lie: ({ storage }, { fault, operations }) =>
      storage.injectFaults({ failure: { fault, operations } }),
    stall: ({ storage }, { ms }) =>
      storage.injectFaults({ stalledUntil: this.sim.eventQueue.now + ms }),
    slowDisk: (node, { delayMs, isEverywhere, ms }) => {
      for (const { storage } of isEverywhere ? this.sim.nodes : [node])
        this.endAfter(ms, storage.slowDown(delayMs));
    },
    full: ({ storage }, { ms }) =>
      storage.injectFaults({ fullUntil: this.sim.eventQueue.now + ms }),
    transfer: ({ id }, { to }) =>
      this.sim.clients.sendAndForget(id, 'transfer', to === null ? {} : { to }),
    pause: ({ host }, { at, ms }) => {
      const answersPings = derivePrng(this.sim.plan.seed, 'pause', at).happens(0.5);
      return answersPings ? host.block(ms) : host.pause(ms);
    },
    slowNode: (node, { blockMs, gapMs, ms }) =>
      this.#blockRepeatedly(node, blockMs, gapMs, this.sim.eventQueue.now + ms),
    jump: ({ host }, { ms }) => host.jump(ms),
    clog: (node, { ms }) => {
      const { network, plan } = this.sim;
      network.clog(node.id, plan.settings.electionMsMin / 2);
      this.endOutageAfter(node, ms, () => network.clog(node.id, 0));
    },
    cut: ({ id }, { side, ms }) => {
      const isolated = [id, ...side];
      return this.#cut(ms, (a, b) => isolated.includes(a) !== isolated.includes(b));
    },
    commitCut: (_, { ms }) => this.#commitCuts.push(ms),
    oneWay: ({ id }, { side, ms, isIncoming }) => {
      const isMuted = (node: NodeId): boolean => [id, ...side].includes(node) !== isIncoming;
      return this.#cut(ms, (a, b) => isMuted(a) && !isMuted(b));
    },
    partial: (_, { links, ms }) =>
      this.#cut(ms, (a, b) => links.some((link) => link.includes(a) && link.includes(b))),
    clientCut: (node, { repliesOnly, ms }) => {
      const addresses = this.clientAddresses;
      const replies = addresses.map((address): SimLink => [node.id, address]);
      const requests = repliesOnly ? [] : addresses.map((address): SimLink => [address, node.id]);
      this.endOutageAfter(node, ms, this.sim.network.connections.cut([...replies, ...requests]));
    },
    reset: ({ id }, { peer }) => this.sim.network.connections.reset(id, peer),
    resetAll: ({ id }, { count, gapMs }) => this.#resetAll(id, count, gapMs),
    join: (node) => this.operator.join(node),
    remove: (node) => this.operator.remove(node),
    upgrade: (node, { version, downMs }) => {
      if (node.version === version) return false;
      node.version = version;
      // Shut down gracefully if possible. The node restarts with the other version and the same
      // data.
      if (node.isServing && !node.isShuttingDown) return node.shutDown();
      node.kill();
      return this.restart(node, downMs);
    },
  };

  protected get clientAddresses(): readonly SimAddress[] {
    const { clients, size } = this.sim.plan;
    return Array.from({ length: clients.connections }, (_, i) => size + 1 + i);
  }

  #losePower(node: SimNode, crash: CrashOptions, downMs: Millis): void {
    node.losePower(crash);
    this.restart(node, downMs);
  }

  /** The cause is on the host, so the blocks continue after a restart. */
  #blockRepeatedly(node: SimNode, blockMs: Millis, gapMs: Millis, endMs: Millis): void {
    const { eventQueue } = this.sim;
    if (this.isStopped || eventQueue.now >= endMs) return;
    node.host.block(blockMs);
    eventQueue.after(blockMs + gapMs, () => this.#blockRepeatedly(node, blockMs, gapMs, endMs));
  }

  #resetAll(id: NodeId, count: number, gapMs: Millis): void {
    if (this.isStopped) return;
    const { nodes, network, eventQueue } = this.sim;
    for (const peer of nodes) if (peer.id !== id) network.connections.reset(id, peer.id);
    if (count > 1) eventQueue.after(gapMs, () => this.#resetAll(id, count - 1, gapMs));
  }

  /** Cuts the links that `isCut` selects for `ms`. Returns false if it selects none. */
  #cut(ms: Millis, isCut: (from: NodeId, to: NodeId) => boolean): boolean {
    const ids = this.sim.nodes.map(({ id }) => id);
    const links = ids
      .flatMap((from) => ids.map((to): SimLink => [from, to]))
      .filter(([from, to]) => from !== to && isCut(from, to));
    if (links.length > 0) this.endAfter(ms, this.sim.network.connections.cut(links));
    return links.length > 0;
  }

  /**
   * Isolates a leader from its peers in the turn in which it commits a write. Clients still receive the
   * acknowledgement, so the next leader starts with a commit index that is behind an acknowledged write.
   */
  #cutOnCommit(id: NodeId, { status, applyBatch }: Output): void {
    if (this.isStopped || this.#commitCuts.length === 0 || status.role !== 'leader') return;
    if (!applyBatch?.entries.some(({ kind, term }) => kind === 'command' && term === status.term))
      return;
    const ms = this.#commitCuts.shift() as Millis;
    if (!this.#cut(ms, (from, to) => from === id || to === id)) return;
    this.sim.faults.commitCut += 1;
    this.sim.trace('onNote', id, 'is partitioned as it commits a write');
  }
}
