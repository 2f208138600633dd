import { channel } from 'node:diagnostics_channel';
import type { Entry } from '../../lib/raft/log/entry.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import type { EventSubscribers, Extension } from '../../lib/sim/extension.ts';
import { createCounters } from '../../lib/sim/faults/kinds.ts';
import { DUPLICATE_ID } from '../../lib/sim/identity.ts';
import type { Plan } from '../../lib/sim/plan.ts';
import { Simulation } from '../../lib/sim/simulation.ts';
import type { SystemUnderTest } from '../../lib/sim/system-under-test.ts';
import type { Tracer } from '../../lib/sim/tracer.ts';
import { BeliefChecker } from './checkers/beliefs.ts';
import { ClusterChecker } from './checkers/cluster-checker.ts';
import { LATENCY_BOUNDS } from './checkers/latency-bounds.ts';
import { COVERAGE_POINT_BY_ERROR } from './coverage.ts';
import { Subscriptions } from './library/subscriptions.ts';
import { CallWorkload } from './workloads/calls.ts';
import { ChannelWorkload } from './workloads/channels.ts';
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
  /**
   * For each latency bound, the highest ratio of measured time to limit. Above 1, the run fails.
   */
  readonly latencyRatios = createCounters(LATENCY_BOUNDS);
  readonly checker: ClusterChecker;
  readonly watches: WatchWorkload;
  readonly subscriptions = new Subscriptions();
  readonly beliefs: BeliefChecker;
  readonly calls: CallWorkload | null;
  readonly order: OrderWorkload | null;
  readonly views: ViewWorkload | null;
  readonly recipes: readonly RecipeWorkload[];
  readonly channels: ChannelWorkload | null;
  readonly queues: QueueWorkload | null;

  constructor(plan: Plan, system: BuiltInSystem, tracers: readonly Tracer[] = []) {
    super(plan, system);
    this.checker = new ClusterChecker(this.nodes, plan, this.replicas.untrusted);
    this.beliefs = new BeliefChecker(this);
    for (const tracer of [new LeaderReads(this), this.beliefs, ...tracers]) this.addTracer(tracer);
    this.watches = new WatchWorkload(this, this.replicas.changes, system.watched?.(plan) ?? []);
    this.extension = createExtension(this.checker, combineSubscribers(this));
    const hasRecipes = system.hasTurns && plan.clients.hasPrograms;
    this.recipes = hasRecipes ? RECIPE_KINDS.map((kind) => new RecipeWorkload(this, kind)) : [];
    this.calls = hasRecipes ? new CallWorkload(this) : null;
    this.order = system.hasTurns && plan.clients.hasOrderedCalls ? new OrderWorkload(this) : null;
    this.views = hasRecipes ? new ViewWorkload(this) : null;
    this.channels = system.hasTurns && plan.clients.hasChannels ? new ChannelWorkload(this) : null;
    this.queues = system.hasQueues ? new QueueWorkload(this) : null;
    NEW_SIMULATIONS.publish(this);
  }

  /** The oracle knows of a commit in the turn in which it happens, even if no node applies it yet. */
  protected override get committedEntries(): readonly Entry[] {
    return this.checker.oracle.log.entries;
  }
}

function createExtension(checker: ClusterChecker, subscribers: EventSubscribers): Extension {
  const { coverage, oracle, rolledBack } = checker;
  const classifyIdentityFault = (id: NodeId) => {
    if (id === DUPLICATE_ID) return 'refusedTwin';
    return rolledBack.has(id) ? 'refusedOlder' : 'refusedWiped';
  };
  return {
    forNode: (id) => checker.forNode(id),
    onBoot: (id, version) => oracle.versions.recordSupport(id, version),
    onRejected: (id, cause) => {
      if (cause === 'version') oracle.versions.checkRejection(id);
      const identity = classifyIdentityFault(id);
      coverage[({ version: 'refusedOld', identity, data: 'refusedDisk' } as const)[cause]] += 1;
    },
    onRemoved: (id, index) => checker.checkRemoval(id, index),
    onErrorReply: (code) => {
      const point = COVERAGE_POINT_BY_ERROR[code];
      if (point) coverage[point] += 1;
    },
    count: (point) => {
      coverage[point] += 1;
    },
    subscribers,
  };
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
