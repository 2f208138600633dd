import { unpackMap } from '../protocol/msgpack/decode.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import { decodeClock } from '../raft/log-clock.ts';
import { NEWEST_VERSION } from '../raft/membership/cluster-version.ts';
import { decodeConfiguration } from '../raft/membership/codec.ts';
import type { Millis, NodeId } from '../raft/types.ts';
import { IdentityError } from '../util/errors.ts';
import { ClusterChecker } from './checkers/cluster-checker.ts';
import { LATENCY_BOUNDS } from './checkers/latency.ts';
import { isVersionError } from './checkers/members.ts';
import { SimHost } from './env/host.ts';
import { SimNetwork } from './env/network.ts';
import { SimNode } from './env/node.ts';
import { isStorageError } from './env/storage.ts';
import { EventQueue } from './event-queue.ts';
import { createCounters, FAULTS } from './faults/kinds.ts';
import type { CommittedEntry } from './history/operation.ts';
import { DUPLICATE_ID } from './identity.ts';
import type { Plan } from './plan.ts';
import { derivePrng } from './prng.ts';
import type { LifetimeChecker, SystemUnderTest } from './system-under-test.ts';
import { Fingerprint, type Tracer } from './trace/tracer.ts';
import { invariant, Violation } from './violation.ts';
import { SimClients } from './workloads/clients.ts';
import { NewLeaderReads } from './workloads/new-leader-reads.ts';
import { RECIPE_KINDS, RecipeWorkload } from './workloads/recipes.ts';
import { WatchWorkload } from './workloads/watches.ts';

/** A supervisor starts a process again that ended by itself, after so long. */
const RESTART_MS = 50;

/** What watchers are told of something, besides when it happens. */
type TraceArgs<Name extends keyof Tracer> =
  Parameters<Required<Tracer>[Name]> extends [Millis, ...infer Rest] ? Rest : never;

export type RunCounters = { turns: number; inputs: number; elections: number; applied: number };

/** A whole cluster under one seed. Nothing here goes wrong by itself (trouble.ts). */
export class Simulation {
  readonly plan: Plan;
  readonly system: SystemUnderTest<unknown>;
  readonly eventQueue = new EventQueue();
  readonly faults = createCounters(FAULTS);
  readonly counters: RunCounters = { turns: 0, inputs: 0, elections: 0, applied: 0 };
  /** The largest part of its bound that each took; above 1 the run has failed. */
  readonly latencyRatios = createCounters(LATENCY_BOUNDS);
  readonly fingerprint = new Fingerprint();
  readonly #tracers: Tracer[];
  readonly checker: ClusterChecker;
  readonly network: SimNetwork;
  /** Those that the cluster begins with, and then those that may be added. */
  readonly nodes: readonly SimNode[];
  readonly clients: SimClients;
  readonly watches: WatchWorkload;
  readonly recipes: readonly RecipeWorkload[];
  /** Why the disk of a server is no good, or it never comes back. */
  readonly unrecoverable = new Map<NodeId, string>();
  /** Servers that nobody starts: their disk is bad, or they take no part any more, or not yet. */
  readonly offline: Set<NodeId>;
  violation: Violation | null = null;
  readonly #checkLifetimes: LifetimeChecker<unknown> | undefined;
  /** Entries that were shown to whoever looks at lives. */
  #checkedIndex = 0;

  constructor(plan: Plan, system: SystemUnderTest<unknown>, tracers: readonly Tracer[] = []) {
    this.plan = plan;
    this.system = system;
    this.#checkLifetimes = system.watchLives?.(plan);
    this.#tracers = [this.fingerprint, new NewLeaderReads(this), ...tracers];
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
  }

  node(id: NodeId): SimNode {
    return this.nodes.find((node) => node.id === id) as SimNode;
  }

  get committed(): readonly CommittedEntry<unknown>[] {
    return this.checker.oracle.log.entries.map(decodeCommitted);
  }

  /** Some turn may have committed more. @throws {Violation} if something has lived too short by then. */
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

  /** Those that lead, or believe to. */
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

  /** Goes on until `end` of the simulated time, `isOver`, or the first violation. */
  async run(end: Millis, isDone: () => boolean = () => false): Promise<void> {
    await this.eventQueue.runUntil(end, () => this.violation !== null || isDone());
    if (this.violation) throw this.violation;
  }

  /** @throws {Violation} saying `otherwise` if something does not come true within `ms`. */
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

  /** The run has broken a rule; only the first is told. Whatever a run throws is an invariant that did not hold. */
  fail(reason: unknown): void {
    if (this.violation) return;
    this.violation =
      reason instanceof Violation ? reason : new Violation('invariant', String(reason));
    if (reason instanceof Error && reason.stack) this.violation.stack = reason.stack;
  }

  /** Lets somebody look on: what is found wrong ends the run, and not the server that is looked at. */
  observe(check: () => void): void {
    if (this.violation) return;
    try {
      check();
    } catch (reason) {
      this.fail(reason);
    }
  }

  /** A process ended by itself. @param reason null if it was asked to. */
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

  /** @throws {Error} the reason, or what it is not true of, if no process may end for that. */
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

/** What an entry asks for is read from the log itself, not from what clients remember. */
function decodeCommitted(entry: Entry): CommittedEntry<unknown> {
  const { index, kind } = entry;
  const none = { index, id: null, ask: null };
  if (kind === 'clock') return { ...none, clockMs: decodeClock(payloadOf(entry)) };
  if (kind === 'config') {
    const configuration = decodeConfiguration(payloadOf(entry));
    const history = typeof configuration === 'string' ? undefined : configuration.history;
    return history === undefined ? none : { ...none, history };
  }
  if (kind !== 'command') return none;
  const fields = unpackMap(payloadOf(entry));
  invariant(typeof fields !== 'string', `cannot decode entry ${index}: ${fields}`);
  const { id, timeout: _, ...ask } = fields;
  return { index, id: id as number, ask };
}
