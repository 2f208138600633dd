import type { Millis } from '../../raft/types.ts';
import { labelBy, type MetricValues } from '../../util/metrics.ts';
import type { Clock } from '../common/clock.ts';
import type { RaftContext } from '../context.ts';
import { formatSeconds, READINESS_CHECKS } from '../health/condition.ts';
import type { HealthCheck } from './routes.ts';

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
