import { channel } from 'node:diagnostics_channel';
import { type Entry, payloadOf } from '../../lib/raft/log/entry.ts';
import { decodeNoop } from '../../lib/raft/restore.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import type { SimHost } from '../../lib/sim/env/host.ts';
import { createCounters } from '../../lib/sim/faults/kinds.ts';
import type { DecodedEntry } from '../../lib/sim/history/operation.ts';
import type { Plan } from '../../lib/sim/plan.ts';
import {
  decodeCommitted,
  isTransient,
  isVersionError,
  Simulation,
} from '../../lib/sim/simulation.ts';
import type { SystemUnderTest, Workload } from '../../lib/sim/system-under-test.ts';
import type { Tracer } from '../../lib/sim/tracer.ts';
import { invariant } from '../../lib/sim/violation.ts';
import { IdentityError, StorageError } from '../../lib/util/errors.ts';
import { BeliefChecker } from './checkers/beliefs.ts';
import { ClusterChecker } from './checkers/cluster-checker.ts';
import { LATENCY_BOUNDS } from './checkers/latency-bounds.ts';
import { FullReplicaChecker } from './checkers/replicas.ts';
import { FullNetwork } from './env/network.ts';
import { DUPLICATE_ID, FullNode } from './env/node.ts';
import type { EventSubscribers } from './env/sockets.ts';
import { Subscriptions } from './library/subscriptions.ts';
import { CallWorkload } from './workloads/calls.ts';
import { ChannelWorkload } from './workloads/channels.ts';
import { FullClients } from './workloads/clients.ts';
import { LeaderReads } from './workloads/leader-reads.ts';
import { OrderWorkload } from './workloads/order/workload.ts';
import { QueueWorkload } from './workloads/queues/workload.ts';
import { RECIPE_KINDS, RecipeWorkload } from './workloads/recipes.ts';
import { ViewWorkload } from './workloads/views.ts';
import { WatchWorkload } from './workloads/watches.ts';

/** A system that may also enable the workloads that need the key-value database. */
export type BuiltInSystem<A = unknown> = SystemUnderTest<A> & {
  /** Enables the workloads of the client library, except for those of work queues. */
  readonly hasTurns?: true;
  readonly hasQueues?: true;
  /** Returns the key prefixes to watch. */
  watched?(plan: Plan): readonly string[];
};

/** Publishes each new simulation, so that a runner can observe those that a scenario creates. */
export const NEW_SIMULATIONS = channel('raftmq:simulation');

/** A simulation that also checks the Raft core, and runs the workloads of the client library. */
export class FullSimulation extends Simulation {
  declare readonly system: BuiltInSystem;
  declare readonly network: FullNetwork;
  declare readonly nodes: readonly FullNode[];
  declare readonly clients: FullClients;
  override readonly replicas = new FullReplicaChecker();
  /** The nodes whose data is damaged or that stay down permanently, each with the reason. */
  readonly unrecoverable = new Map<NodeId, string>();
  /** While this is true, the nodes ignore the plan's limit on pending requests. */
  isPendingLimitLifted = false;
  /**
   * For each latency bound, the highest ratio of measured time to limit. Above 1, the run fails.
   */
  readonly latencyRatios = createCounters(LATENCY_BOUNDS);
  readonly checker: ClusterChecker;
  readonly watches: WatchWorkload;
  readonly subscriptions = new Subscriptions();
  readonly subscribers: EventSubscribers;
  readonly beliefs: BeliefChecker;
  readonly calls: CallWorkload | null;
  readonly order: OrderWorkload | null;
  readonly views: ViewWorkload | null;
  readonly recipes: readonly RecipeWorkload[];
  readonly channels: ChannelWorkload | null;
  readonly queues: QueueWorkload | null;

  constructor(plan: Plan, system: BuiltInSystem, tracers: readonly Tracer[] = []) {
    super(plan, system, [...plan.spares, ...(plan.endings.includes('twin') ? [DUPLICATE_ID] : [])]);
    this.checker = new ClusterChecker(this.nodes, plan, this.replicas.untrusted);
    this.addTracer({ onStart: (_, id, state) => this.checker.forNode(id)?.onStart(state) });
    this.beliefs = new BeliefChecker(this);
    for (const tracer of [new LeaderReads(this), this.beliefs, ...tracers]) this.addTracer(tracer);
    this.watches = new WatchWorkload(this, this.replicas.changes, system.watched?.(plan) ?? []);
    this.subscribers = combineSubscribers(this);
    const hasRecipes = system.hasTurns && plan.clients.hasPrograms;
    this.recipes = hasRecipes ? RECIPE_KINDS.map((kind) => new RecipeWorkload(this, kind)) : [];
    this.calls = hasRecipes ? new CallWorkload(this) : null;
    this.order = system.hasTurns && plan.clients.hasOrderedCalls ? new OrderWorkload(this) : null;
    this.views = hasRecipes ? new ViewWorkload(this) : null;
    this.channels = system.hasTurns && plan.clients.hasChannels ? new ChannelWorkload(this) : null;
    this.queues = system.hasQueues ? new QueueWorkload(this) : null;
    NEW_SIMULATIONS.publish(this);
  }

  protected override createNetwork(hosts: readonly SimHost[]): FullNetwork {
    return new FullNetwork(this, hosts);
  }

  protected override createNode(host: SimHost): FullNode {
    return new FullNode(this, host);
  }

  protected override createClients(workload: Workload<unknown>): FullClients {
    return new FullClients(this, workload);
  }

  /** The oracle knows of a commit in the turn in which it happens, even if no node applies it yet. */
  override committedAfter(index: number): readonly DecodedEntry<unknown>[] {
    return this.checker.oracle.log.entries.slice(index).map(decodeBuiltInEntry);
  }

  /** Excludes a node from the safety checks from now on, because its data was lost. */
  distrust({ id }: FullNode, reason: string): void {
    this.replicas.untrusted.add(id);
    this.unrecoverable.set(id, reason);
    this.trace('onNote', id, reason);
  }

  override onProcessExit(node: FullNode, reason: unknown): void {
    super.onProcessExit(node, reason);
    if (!isVersionError(reason)) return;
    this.checker.oracle.versions.checkRejection(node.id);
    this.checker.coverage.refusedOld += 1;
  }

  /** A node stays down once it has noticed a fault of its identity or its data. */
  protected override canRestart(node: FullNode, reason: unknown): boolean {
    const { coverage, rolledBack, untrusted } = this.checker;
    const { id } = node;
    if (reason instanceof IdentityError) {
      invariant(
        untrusted.has(id),
        `n${id} failed an identity check without an identity fault: ${reason.message}`,
      );
      const point = rolledBack.has(id) ? 'refusedOlder' : 'refusedWiped';
      coverage[id === DUPLICATE_ID ? 'refusedTwin' : point] += 1;
      return false;
    }
    if (!(reason instanceof StorageError) || !this.unrecoverable.has(id))
      return super.canRestart(node, reason);
    if (isTransient(reason)) return true;
    coverage.refusedDisk += 1;
    this.unrecoverable.set(id, reason.message);
    return false;
  }
}

/** Also decodes the entries that only a restore and the leader of the built-in database write. */
function decodeBuiltInEntry(entry: Entry): DecodedEntry<unknown> {
  const decoded = decodeCommitted(entry);
  const skipsToRev = entry.kind === 'noop' ? decodeNoop(payloadOf(entry)) : null;
  if (skipsToRev !== null) return { ...decoded, skipsToRev };
  const op = (decoded.ask as { readonly op?: string } | null)?.op;
  // Only the leader plans the ticks of repeating jobs, and forwards dead letters.
  const isOwn =
    op === 'queue.plan' || op === 'queue.forward' || (op === 'queue.trim' && decoded.id === 0);
  return isOwn ? { ...decoded, id: null } : decoded;
}

function combineSubscribers({ subscriptions, watches }: FullSimulation): EventSubscribers {
  return {
    topicsAt: (node) => subscriptions.topicsAt(node),
    watchedAt: (node) => watches.subscribed(node),
    onChangeAt: (node, listener) => subscriptions.onChangeAt(node, listener),
    onSyncAt: (node, listener) => subscriptions.onSyncAt(node, listener),
    isFull: (node, topic) => subscriptions.isFull(node, topic),
    onPublish: (node, topic, body) => {
      watches.onPublish(node, topic, body);
      subscriptions.onPublish(node, topic, body);
    },
  };
}
