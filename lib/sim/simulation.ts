import { channel } from 'node:diagnostics_channel';
import { unpackMap } from '../protocol/msgpack/decode.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { decodeClock, decodeWallClock } from '../raft/log-clock.ts';
import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import { decodeNoop } from '../raft/restore.ts';
import type { Millis, NodeId } from '../raft/types.ts';
import { IdentityError } from '../util/errors.ts';
import { BeliefChecker } from './checkers/beliefs.ts';
import { ClusterChecker } from './checkers/cluster-checker.ts';
import { LATENCY_BOUNDS } from './checkers/latency-bounds.ts';
import { isVersionError } from './checkers/members.ts';
import type { RunCounters, SimContext, TraceArgs } from './context.ts';
import { SimHost } from './env/host.ts';
import { SimNetwork } from './env/network.ts';
import { SimNode } from './env/node.ts';
import { isStorageError } from './env/storage.ts';
import { EventQueue } from './event-queue.ts';
import { createCounters, FAULTS } from './faults/kinds.ts';
import type { DecodedEntry } from './history/operation.ts';
import { DUPLICATE_ID } from './identity.ts';
import { Subscriptions } from './library/subscriptions.ts';
import type { Plan } from './plan.ts';
import { derivePrng } from './prng.ts';
import type { LifetimeChecker, SystemUnderTest } from './system-under-test.ts';
import { Fingerprint, type Tracer } from './tracer.ts';
import { invariant, toViolation, Violation } from './violation.ts';
import { CallWorkload } from './workloads/calls.ts';
import { ChannelWorkload } from './workloads/channels.ts';
import { SimClients } from './workloads/clients.ts';
import { LeaderReads } from './workloads/leader-reads.ts';
import { OrderWorkload } from './workloads/order/workload.ts';
import { QueueWorkload } from './workloads/queues/workload.ts';
import { RECIPE_KINDS, RecipeWorkload } from './workloads/recipes.ts';
import { ViewWorkload } from './workloads/views.ts';
import { WatchWorkload } from './workloads/watches.ts';

/** The delay before the simulated supervisor restarts a process that exited by itself. */
const RESTART_MS = 50;

/** Publishes each new simulation, so that a runner can observe those that a scenario creates. */
export const NEW_SIMULATIONS = channel('raftmq:simulation');

/** A simulated cluster with its clients and checkers. `FaultInjector` adds the scheduled faults. */
export class Simulation implements SimContext {
  readonly plan: Plan;
  readonly system: SystemUnderTest<unknown>;
  readonly eventQueue = new EventQueue();
  readonly faults = createCounters(FAULTS);
  readonly counters: RunCounters = { turns: 0, inputs: 0, elections: 0, applied: 0 };
  /**
   * For each latency bound, the highest ratio of measured time to limit. Above 1, the run fails.
   */
  readonly latencyRatios = createCounters(LATENCY_BOUNDS);
  readonly fingerprint = new Fingerprint();
  readonly #tracers: Tracer[];
  readonly checker: ClusterChecker;
  readonly network: SimNetwork;
  /** The initial members, followed by the spare nodes. */
  readonly nodes: readonly SimNode[];
  readonly clients: SimClients;
  readonly watches: WatchWorkload;
  readonly subscriptions = new Subscriptions();
  readonly beliefs = new BeliefChecker(this);
  readonly calls: CallWorkload | null;
  readonly order: OrderWorkload | null;
  readonly views: ViewWorkload | null;
  readonly recipes: readonly RecipeWorkload[];
  readonly channels: ChannelWorkload | null;
  readonly queues: QueueWorkload | null;
  /** The nodes whose data is damaged or that stay down permanently, each with the reason. */
  readonly unrecoverable = new Map<NodeId, string>();
  /** The nodes that must not be restarted: they are damaged, removed, or have not joined yet. */
  readonly offline: Set<NodeId>;
  /** While this is true, the nodes ignore the plan's limit on pending requests. */
  isPendingLimitLifted = false;
  violation: Violation | null = null;
  readonly #checkLifetimes: LifetimeChecker<unknown> | undefined;
  /** The index of the last entry that was passed to the lifetime checker. */
  #checkedIndex = 0;

  constructor(plan: Plan, system: SystemUnderTest<unknown>, tracers: readonly Tracer[] = []) {
    this.plan = plan;
    this.system = system;
    this.#checkLifetimes = system.watchLives?.(plan);
    this.#tracers = [this.fingerprint, new LeaderReads(this), this.beliefs, ...tracers];
    const spares = [...plan.spares, ...(plan.endings.includes('twin') ? [DUPLICATE_ID] : [])];
    this.offline = new Set(spares);
    const ids = [...Array.from({ length: plan.size }, (_, i) => i + 1), ...spares];
    this.checker = new ClusterChecker(ids, plan);
    const hosts = ids.map((id) => new SimHost(this, id));
    this.network = new SimNetwork(this, hosts);
    this.watches = new WatchWorkload(this, system.watched?.(plan) ?? []);
    this.nodes = hosts.map((host) => new SimNode(this, host));
    this.clients = new SimClients(this, system.asking(plan));
    const hasRecipes = system.hasTurns && plan.clients.hasPrograms;
    this.recipes = hasRecipes ? RECIPE_KINDS.map((kind) => new RecipeWorkload(this, kind)) : [];
    this.calls = hasRecipes ? new CallWorkload(this) : null;
    this.order = system.hasTurns && plan.clients.hasOrderedCalls ? new OrderWorkload(this) : null;
    this.views = hasRecipes ? new ViewWorkload(this) : null;
    this.channels = system.hasTurns && plan.clients.hasChannels ? new ChannelWorkload(this) : null;
    this.queues = system.hasQueues ? new QueueWorkload(this) : null;
    NEW_SIMULATIONS.publish(this);
  }

  node(id: NodeId): SimNode {
    return this.nodes.find((node) => node.id === id) as SimNode;
  }

  get committed(): readonly DecodedEntry<unknown>[] {
    return this.committedAfter(0);
  }

  committedAfter(index: number): readonly DecodedEntry<unknown>[] {
    return this.checker.oracle.log.entries.slice(index).map(decodeCommitted);
  }

  /**
   * Passes newly committed entries to the lifetime checker.
   *
   * @throws {Violation} if something expired too early.
   */
  checkLifetimes(): void {
    if (!this.#checkLifetimes) return;
    const { eventQueue, clients, checker, nodes } = this;
    const { now } = eventQueue;
    const jumpedSince = (time: Millis): Millis =>
      nodes.reduce((sum, { host }) => sum + host.jumpedSince(time), 0);
    for (const entry of checker.oracle.log.entries.slice(this.#checkedIndex).map(decodeCommitted)) {
      this.#checkedIndex = entry.index;
      const askedMs = clients.firstSentMs.get(entry.id) ?? now;
      const problem = this.#checkLifetimes(entry, { now, askedMs, jumpedSince });
      if (problem !== null) throw new Violation('history', problem);
    }
  }

  /** The nodes that consider themselves leader, including stale leaders. */
  get leaders(): readonly SimNode[] {
    return this.nodes.filter(({ isLeader }) => isLeader);
  }

  start(): void {
    const prng = derivePrng(this.plan.seed, 'start');
    for (const node of this.nodes) {
      if (this.offline.has(node.id)) continue;
      this.eventQueue.after(prng.between(0, this.plan.settings.electionMsMin), () => node.start());
    }
  }

  /** Runs until simulated time `end`, until `isDone` returns true, or until the first violation. */
  async run(end: Millis, isDone: () => boolean = () => false): Promise<void> {
    await this.eventQueue.runUntil(end, () => this.violation !== null || isDone());
    if (this.violation) throw this.violation;
  }

  /**
   * Runs until `condition` holds.
   *
   * @throws {Violation} if that takes longer than `ms`.
   */
  async waitFor(
    ms: Millis,
    condition: () => boolean,
    describeFailure: () => string,
  ): Promise<void> {
    await this.run(this.eventQueue.now + ms, condition);
    if (!condition()) throw new Violation('liveness', describeFailure());
  }

  addTracer(tracer: Tracer): void {
    this.#tracers.push(tracer);
  }

  trace<Name extends keyof Tracer>(name: Name, ...args: TraceArgs<Name>): void {
    for (const tracer of this.#tracers) {
      const callback = tracer[name] as ((at: Millis, ...args: TraceArgs<Name>) => void) | undefined;
      callback?.call(tracer, this.eventQueue.now, ...args);
    }
  }

  /** Records the first violation of the run. */
  fail(reason: unknown): void {
    this.violation ??= toViolation(reason);
  }

  /** Runs a check or tracer. If it throws, the run fails, but the node under test is unaffected. */
  observe(check: () => void): void {
    if (this.violation) return;
    try {
      check();
    } catch (reason) {
      this.fail(reason);
    }
  }

  /**
   * Handles a process that exited by itself, and restarts it if appropriate.
   *
   * @param reason the error, or null after a graceful shutdown.
   */
  onProcessExit(node: SimNode, reason: unknown): void {
    const { id } = node;
    this.trace('onNote', id, reason === null ? 'has shut down' : `exits: ${String(reason)}`);
    if (isVersionError(reason)) {
      this.checker.oracle.versions.checkRejection(id);
      this.checker.coverage.refusedOld += 1;
      node.version = NEWEST_VERSION;
    } else if (reason !== null && !this.#canRestart(node, reason)) {
      this.offline.add(id);
      return;
    }
    this.eventQueue.after(RESTART_MS, () => {
      if (!this.offline.has(id)) node.start();
    });
  }

  /**
   * Returns true if a process can be restarted after exiting with `reason`.
   *
   * @throws {Error} if no injected fault explains the exit.
   */
  #canRestart({ id, storage }: SimNode, reason: unknown): boolean {
    const { checker, unrecoverable } = this;
    if (reason instanceof IdentityError) {
      invariant(
        checker.untrusted.has(id),
        `n${id} failed an identity check without an identity fault: ${reason.message}`,
      );
      const point = checker.rolledBack.has(id) ? 'refusedOlder' : 'refusedWiped';
      checker.coverage[id === DUPLICATE_ID ? 'refusedTwin' : point] += 1;
      return false;
    }
    if (!isStorageError(reason)) throw reason;
    invariant(
      storage.hasFailed || unrecoverable.has(id),
      `n${id} reported a storage error without a disk fault: ${reason}`,
    );
    if (reason.code === 'IO' || reason.code === 'FULL') return true;
    invariant(unrecoverable.has(id), `n${id} rejected its own undamaged data: ${reason.message}`);
    checker.coverage.refusedDisk += 1;
    unrecoverable.set(id, reason.message);
    return false;
  }
}

/**
 * Decodes a committed entry. The request comes from the log itself, not from the client's records.
 */
function decodeCommitted(entry: Entry): DecodedEntry<unknown> {
  const { index, kind } = entry;
  const none = { index, id: null, ask: null };
  const skipsToRev = kind === 'noop' ? decodeNoop(payloadOf(entry)) : null;
  if (skipsToRev !== null) return { ...none, skipsToRev };
  if (kind === 'clock') {
    const wallMs = decodeWallClock(payloadOf(entry));
    return { ...none, clockMs: decodeClock(payloadOf(entry)), ...(wallMs !== null && { wallMs }) };
  }
  if (kind === 'config') {
    const configuration = decodeConfiguration(payloadOf(entry));
    if (typeof configuration === 'string') return none;
    const { history, version } = configuration;
    return { ...none, ...(history && { history }), ...(version && { version }) };
  }
  if (kind !== 'command') return none;
  const fields = unpackMap(payloadOf(entry));
  invariant(typeof fields !== 'string', `cannot decode entry ${index}: ${fields}`);
  const { id, timeout: _, ...ask } = fields;
  // Only the leader plans the ticks of repeating jobs, and forwards dead letters.
  return {
    index,
    id:
      ask['op'] === 'queue.plan' ||
      ask['op'] === 'queue.forward' ||
      (ask['op'] === 'queue.trim' && id === 0)
        ? null
        : (id as number),
    ask,
  };
}
