import { unpackMap } from '../protocol/msgpack/decode.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { decodeClock, decodeWallClock } from '../raft/log-clock.ts';
import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import type { Millis, NodeId } from '../raft/types.ts';
import { StorageError, UnsupportedVersionError } from '../util/errors.ts';
import { ReplicaChecker } from './checkers/replicas.ts';
import type { RunCounters, SimContext, TraceArgs } from './context.ts';
import { SimHost } from './env/host.ts';
import { SimNetwork } from './env/network.ts';
import { SimNode } from './env/node.ts';
import { EventQueue } from './event-queue.ts';
import { createCounters, FAULTS } from './faults/kinds.ts';
import type { DecodedEntry } from './history/operation.ts';
import type { Plan } from './plan.ts';
import { derivePrng } from './prng.ts';
import type { LifetimeChecker, SystemUnderTest, Workload } from './system-under-test.ts';
import { Fingerprint, type Tracer } from './tracer.ts';
import { invariant, toViolation, Violation } from './violation.ts';
import { SimClients } from './workloads/clients.ts';

/** The delay before the simulated supervisor restarts a process that exited by itself. */
const RESTART_MS = 50;

/** A simulated cluster with its clients and checkers. `FaultInjector` adds the scheduled faults. */
export class Simulation implements SimContext {
  readonly plan: Plan;
  readonly system: SystemUnderTest<unknown>;
  readonly eventQueue = new EventQueue();
  readonly faults = createCounters(FAULTS);
  readonly counters: RunCounters = { turns: 0, inputs: 0, elections: 0, applied: 0 };
  readonly fingerprint = new Fingerprint();
  readonly #tracers: Tracer[] = [this.fingerprint];
  readonly replicas = new ReplicaChecker();
  readonly network: SimNetwork;
  /** The initial members, followed by the spare nodes. */
  readonly nodes: readonly SimNode[];
  readonly clients: SimClients;
  /** The nodes that must not be restarted: they are damaged, removed, or have not joined yet. */
  readonly offline: Set<NodeId>;
  violation: Violation | null = null;
  readonly #checkLifetimes: LifetimeChecker<unknown> | undefined;
  /** The index of the last entry that was passed to the lifetime checker. */
  #checkedIndex = 0;

  constructor(plan: Plan, system: SystemUnderTest<unknown>, spares = plan.spares) {
    this.plan = plan;
    this.system = system;
    this.#checkLifetimes = system.watchLives?.(plan);
    this.offline = new Set(spares);
    const ids = [...Array.from({ length: plan.size }, (_, i) => i + 1), ...spares];
    const hosts = ids.map((id) => new SimHost(this, id));
    this.network = this.createNetwork(hosts);
    this.nodes = hosts.map((host) => this.createNode(host));
    this.clients = this.createClients(system.asking(plan));
  }

  protected createNetwork(hosts: readonly SimHost[]): SimNetwork {
    return new SimNetwork(this, hosts);
  }

  protected createNode(host: SimHost): SimNode {
    return new SimNode(this, host);
  }

  protected createClients(workload: Workload<unknown>): SimClients {
    return new SimClients(this, workload);
  }

  node(id: NodeId): this['nodes'][number] {
    return this.nodes.find((node) => node.id === id) as SimNode;
  }

  get committed(): readonly DecodedEntry<unknown>[] {
    return this.committedAfter(0);
  }

  committedAfter(index: number): readonly DecodedEntry<unknown>[] {
    return this.replicas.entries.slice(index).map(decodeCommitted);
  }

  /**
   * Passes newly committed entries to the lifetime checker.
   *
   * @throws {Violation} if something expired too early.
   */
  checkLifetimes(): void {
    if (!this.#checkLifetimes) return;
    const { eventQueue, clients, nodes } = this;
    const { now } = eventQueue;
    const jumpedSince = (time: Millis): Millis =>
      nodes.reduce((sum, { host }) => sum + host.jumpedSince(time), 0);
    for (const entry of this.committedAfter(this.#checkedIndex)) {
      this.#checkedIndex = entry.index;
      const askedMs = clients.firstSentMs.get(entry.id) ?? now;
      const problem = this.#checkLifetimes(entry, { now, askedMs, jumpedSince });
      if (problem !== null) throw new Violation('history', problem);
    }
  }

  /** The nodes that consider themselves leader, including stale leaders. */
  get leaders(): readonly this['nodes'][number][] {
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
      node.version = NEWEST_VERSION;
    } else if (reason !== null && !this.canRestart(node, reason)) {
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
  protected canRestart({ id, storage }: SimNode, reason: unknown): boolean {
    if (!(reason instanceof StorageError)) throw reason;
    invariant(storage.hasFailed, `n${id} reported a storage error without a disk fault: ${reason}`);
    invariant(isTransient(reason), `n${id} rejected its own undamaged data: ${reason.message}`);
    return true;
  }
}

export function isTransient({ code }: StorageError): boolean {
  return code === 'IO' || code === 'FULL';
}

/** Returns true if a process exited because it does not support the cluster version. */
export function isVersionError(reason: unknown): boolean {
  if (reason instanceof StorageError) return reason.code === 'TOO_NEW';
  return reason instanceof UnsupportedVersionError;
}

/**
 * Decodes a committed entry. The request comes from the log itself, not from the client's records.
 */
export function decodeCommitted(entry: Entry): DecodedEntry<unknown> {
  const { index, kind } = entry;
  const none = { index, id: null, ask: null };
  if (kind === 'clock') {
    const range = decodeWallClock(payloadOf(entry));
    const wall = range && { wallMs: range.earliest, latestWallMs: range.latest };
    return { ...none, clockMs: decodeClock(payloadOf(entry)), ...wall };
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
  return { index, id: id as number, ask };
}
