import type { QueueSummary } from '../../protocol/client/queue-fields.ts';
import { BATCH_TOPIC_PREFIX, KEY_TOPIC_PREFIX, parseBatchTopic } from '../../protocol/events.ts';
import { NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Millis } from '../../raft/types.ts';
import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import type { CleanupStack } from '../../util/cleanup-stack.ts';
import { applyListenHost } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';
import { type LabeledValue, labelBy, type MetricValues } from '../../util/metrics.ts';
import { formatSeconds } from '../../util/seconds.ts';
import { type Clock, realClock } from '../common/clock.ts';
import type { RaftContext } from '../context.ts';
import { READINESS_CHECKS } from '../health/condition.ts';
import {
  collectConnectionMetrics,
  collectProcessMetrics,
  createDiskMetricsReader,
} from '../observability/metrics/process.ts';
import { collectRaftMetrics, RaftMetrics } from '../observability/metrics/raft.ts';
import { ServiceMetrics } from '../observability/metrics/requests.ts';
import { CONFLICT_REASONS } from '../observability/peer-status.ts';
import type { QueueOverview } from '../observability/queue-scan.ts';
import type { RecentEvents } from '../observability/recent-events.ts';
import { buildStatusReply } from '../requests/local-queries.ts';
import { DASHBOARD_ROUTES } from './dashboard/assets.ts';
import { adminRoutes, type HealthCheck } from './routes.ts';
import { openHttp, type RouteHandler, type Routes } from './server.ts';

/**
 * The HTTP server of a node, for health checks, metrics and the dashboard. It opens as soon as the
 * data directory is locked, and closes last. Monitoring can therefore see that a node is alive, and
 * why it is not ready, while it replays a large log.
 */
export class AdminServer {
  /** The metrics that the node updates. */
  readonly metrics = { serviceMetrics: new ServiceMetrics(), raftMetrics: new RaftMetrics() };
  readonly #health = new NodeHealth(realClock);
  readonly #routes: Record<string, RouteHandler> = {
    ...adminRoutes({
      status: () => this.#status(),
      healthy: () => this.#health.isHealthy,
      metrics: () => this.#collectMetrics(),
      // Any response proves that the event loop is running.
      live: () => [{ name: 'loop', failure: null }],
      ready: () => this.#health.ready(),
    }),
    ...DASHBOARD_ROUTES,
  };
  readonly #address: string;
  readonly #recentEvents: RecentEvents;
  #readDiskMetrics: ReturnType<typeof createDiskMetricsReader> | null = null;
  #context: RaftContext | null = null;

  /**
   * @param address `http://HOST:PORT`
   * @param listenHost the setting `listen.host`.
   */
  constructor(address: string, recentEvents: RecentEvents, listenHost = '') {
    this.#address = applyListenHost(address, listenHost);
    this.#recentEvents = recentEvents;
  }

  /** @throws {TransportError} if the address cannot be bound. */
  async open(directory: DataDirectory, logger: Logger, cleanup: CleanupStack): Promise<void> {
    this.#readDiskMetrics = createDiskMetricsReader(directory);
    cleanup.add(await openHttp(this.#address, this.#routes, logger));
    cleanup.add({ close: this.metrics.serviceMetrics.loops.raft.monitor() });
  }

  /** Connects the server to the node once recovery is complete, and adds `routes`. */
  attach(context: RaftContext, routes: Routes = {}): void {
    this.#context = context;
    this.#health.attach(context);
    Object.assign(this.#routes, routes);
  }

  #status(): PartialStatus {
    const { state } = this.metrics.raftMetrics;
    if (!this.#context || !state) return {};
    const status = buildStatusReply(this.#context, state.status);
    if (status.machine?.upgradeError === undefined) return status;
    // The application's exception may quote its data, and HTTP needs no login.
    const upgradeError = 'the upgrade fails; run `raftmq members` for the reason';
    return { ...status, machine: { ...status.machine, upgradeError } };
  }

  async #collectMetrics(): Promise<MetricValues> {
    const queues = (await this.#context?.readQueues?.()) ?? null;
    return {
      ...this.#health.metrics,
      raftmq_database_damaged: this.#recentEvents.wasDatabaseDamaged ? 1 : 0,
      raftmq_log_messages_total: labelBy(
        'level',
        Object.entries(this.#recentEvents.logCountsByLevel),
      ),
      ...(this.#context && collectMetrics(this.#context, this.#status())),
      ...collectQueueMetrics(queues),
      ...collectProcessMetrics(),
      ...(this.#context && (await collectConnectionMetrics(this.#context.endpoints))),
      ...(await this.#readDiskMetrics?.()),
    };
  }
}

/** The readiness checks that `/health` also reports. A node that is catching up passes them. */
const HEALTH_CHECKS: ReadonlySet<string> = new Set(['start', 'stop', 'leader', 'cluster', 'disk']);

type HealthContext = Pick<RaftContext, 'identity' | 'peerStatus'>;

/** Presents the node's condition as the results of `/readyz` and `/health`, and as metrics. */
export class NodeHealth {
  readonly #clock: Clock;
  readonly #startedAt: Millis;
  #node: HealthContext | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
  }

  /** Connects the checks to the node once recovery is complete. */
  attach(node: HealthContext): void {
    this.#node = node;
  }

  /** The result of `/health`: the node stores entries, in one cluster with a working leader. */
  get isHealthy(): boolean {
    return this.ready().every(({ name, failure }) => failure === null || !HEALTH_CHECKS.has(name));
  }

  ready(): readonly HealthCheck[] {
    const health = this.#node?.peerStatus?.current.health;
    if (!health) {
      const elapsed = formatSeconds(this.#clock.now() - this.#startedAt);
      return [
        { name: 'start', failure: `still loading the log and the database after ${elapsed}` },
      ];
    }
    const own = health.problems.filter(({ node }) => node === this.#node?.identity.node);
    return ['start', ...READINESS_CHECKS].map((name) => {
      return { name, failure: own.find(({ check }) => check === name)?.message ?? null };
    });
  }

  get metrics(): MetricValues {
    const checks = this.ready().map(({ name, failure }) => [name, failure ? 0 : 1] as const);
    const health = this.#node?.peerStatus?.current.health;
    return {
      raftmq_ready: checks.every(([, passed]) => passed) ? 1 : 0,
      raftmq_ready_check: labelBy('check', checks),
      raftmq_failures_tolerated: health?.failuresTolerated ?? [],
    };
  }
}

const JOB_STATES = ['ready', 'running', 'delayed', 'dead'] as const;

/** The node's status, which is empty until the node has started. */
type PartialStatus = Partial<ReturnType<typeof buildStatusReply>>;

/** Collects the Raft, request and authentication metrics of a running node. */
function collectMetrics(context: RaftContext, status: PartialStatus): MetricValues {
  const { accessMetrics, serviceMetrics, raftMetrics, clock, identity, version } = context;
  const { cluster, node } = identity;
  const sending = [...(context.snapshots?.transfers.outgoing.values() ?? [])];
  return {
    ...statusMetrics(status),
    raftmq_snapshot_attempts: Math.max(0, ...sending.map(({ attempt }) => attempt)),
    raftmq_node_info: [[{ cluster, node, version, nodejs: process.version }, 1]],
    raftmq_cluster_version_spoken: identity.version ?? NEWEST_VERSION,
    raftmq_watched_prefixes: countWatchedPrefixes(context.network),
    ...(raftMetrics && collectRaftMetrics(raftMetrics, clock.now())),
    ...(serviceMetrics && collectServiceMetrics(context, serviceMetrics)),
    ...accessMetrics?.metrics,
    ...context.space?.gauges.metrics(node),
  };
}

function statusMetrics(status: PartialStatus): MetricValues {
  return {
    raftmq_term: status.term ?? 0,
    raftmq_commit_index: status.commit ?? 0,
    raftmq_applied_index: status.applied ?? 0,
    raftmq_last_index: status.last ?? 0,
    raftmq_first_index: status.first ?? 0,
    raftmq_snapshot_index: status.snapshot ?? 0,
    raftmq_revision: status.rev ?? 0,
    raftmq_leader: status.leader ?? 0,
    raftmq_members_index: status.membersIndex ?? 0,
    raftmq_uptime_milliseconds: status.uptime ?? 0,
    raftmq_members: status.members?.length ?? 0,
    raftmq_is_voter: status.voter ? 1 : 0,
    raftmq_is_leader: status.role === 'leader' ? 1 : 0,
    raftmq_databases_differing: status.differing?.length ?? 0,
    raftmq_conflicting_nodes: CONFLICT_REASONS.map((reason) => {
      return [{ reason }, status.conflicts?.filter((item) => item.reason === reason).length ?? 0];
    }),
  };
}

function countWatchedPrefixes(network: RaftContext['network']): number {
  const prefixes = network
    .listSubscriptions(KEY_TOPIC_PREFIX)
    .map((topic) => topic.slice(KEY_TOPIC_PREFIX.length));
  return new Set([
    ...prefixes,
    ...network.listSubscriptions(BATCH_TOPIC_PREFIX).map(parseBatchTopic),
  ]).size;
}

/** Collects the metrics for client requests and event loop load. */
function collectServiceMetrics({ limits }: RaftContext, metrics: ServiceMetrics): MetricValues {
  const threads = Object.entries(metrics.loops).filter(([, loop]) => loop.isMonitored);
  return {
    ...metrics.requests.metrics,
    ...metrics.slowConsumers.metrics,
    ...metrics.channelMetrics,
    raftmq_pending_requests: metrics.gauge('pendingRequests'),
    raftmq_pending_requests_limit: limits.pendingRequests,
    raftmq_pending_request_bytes: metrics.gauge('pendingBytes'),
    raftmq_sessions: metrics.gauge('sessions'),
    raftmq_leases: metrics.gauge('leases'),
    raftmq_apply_duration_seconds: metrics.applies,
    raftmq_event_loop_delay_seconds: threads.map(([thread, { delays }]) => [{ thread }, delays]),
    raftmq_event_loop_active_seconds_total: threads.map(([thread, { activeSeconds }]) => {
      return [{ thread }, activeSeconds];
    }),
    nodejs_gc_duration_seconds: threads.flatMap(([thread, { collections }]) =>
      [...collections].map(([kind, histogram]) => [{ thread, kind }, histogram] as const),
    ),
  };
}

/** Returns the metrics of the work queues, or none if the queues could not be read. */
export function collectQueueMetrics(overview: QueueOverview | null): MetricValues {
  if (overview === null) return {};
  const { count, first, others } = overview;
  const byQueue = (read: (summary: QueueSummary) => number): readonly LabeledValue[] =>
    first.map((summary) => [{ queue: summary.queue }, read(summary)]);
  return {
    raftmq_queues: count,
    raftmq_queue_jobs: first.flatMap((summary) =>
      JOB_STATES.map((state): LabeledValue => [{ queue: summary.queue, state }, summary[state]]),
    ),
    raftmq_queue_held_jobs: byQueue(({ held }) => held ?? 0),
    raftmq_queue_startable_jobs: byQueue(countStartable),
    raftmq_queue_bytes: byQueue(({ bytes }) => bytes),
    raftmq_queue_limit_bytes: byQueue(({ maxBytes }) => maxBytes),
    raftmq_queue_oldest_age_seconds: byQueue(({ age }) => age / 1000),
    raftmq_queue_suspect_jobs: byQueue(({ suspects }) => suspects ?? 0),
    raftmq_queue_paused: byQueue(({ paused }) => Number(paused)),
    raftmq_queue_published_total: byQueue(({ published }) => published),
    raftmq_queue_acknowledged_total: byQueue(({ acknowledged }) => acknowledged),
    raftmq_other_queues_oldest_age_seconds: others.age / 1000,
    raftmq_other_queues_usage_ratio: others.usage,
    raftmq_other_queues_dead_jobs: others.dead,
  };
}

/** Counts the jobs that wait only for a worker. A rate limit that is not reached counts with a whole period. */
function countStartable(summary: QueueSummary): number {
  const { ready, held = 0, running, paused, limitedBy, maxRunning = Infinity, rateLimit } = summary;
  if (paused || limitedBy) return 0;
  return Math.max(0, Math.min(ready - held, maxRunning - running, rateLimit?.count ?? Infinity));
}
