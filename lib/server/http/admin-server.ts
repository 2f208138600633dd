import type { Millis } from '../../raft/types.ts';
import type { DataDirectory } from '../../storage/data-dir/data-directory.ts';
import type { CleanupStack } from '../../util/cleanup-stack.ts';
import { replaceHost } from '../../util/endpoint.ts';
import type { Logger } from '../../util/logger.ts';
import { labelBy, type MetricValues } from '../../util/metrics.ts';
import { type Clock, realClock } from '../common/clock.ts';
import type { RaftContext } from '../context.ts';
import { formatSeconds, READINESS_CHECKS } from '../health/condition.ts';
import {
  collectConnectionMetrics,
  collectProcessMetrics,
  createDiskMetricsReader,
} from '../observability/metrics/process.ts';
import { RaftMetrics } from '../observability/metrics/raft.ts';
import { ServiceMetrics } from '../observability/metrics/requests.ts';
import type { RecentEvents } from '../observability/recent-events.ts';
import { buildStatusReply } from '../requests/local-queries.ts';
import { collectMetrics, collectQueueMetrics, type PartialStatus } from './collect-metrics.ts';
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
   * @param listenHost the host to bind instead of HOST, unless it is empty.
   */
  constructor(address: string, recentEvents: RecentEvents, listenHost = '') {
    this.#address = replaceHost(address, listenHost);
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
    return this.#context && state ? buildStatusReply(this.#context, state.status) : {};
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
    if (!health) return [{ name: 'start', failure: this.#describeStartup() }];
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

  #describeStartup(): string {
    const elapsed = formatSeconds(this.#clock.now() - this.#startedAt);
    return `still loading the log and the database after ${elapsed}`;
  }
}
