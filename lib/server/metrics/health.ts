import type { RaftState } from '../../raft/state/state.ts';
import type { Millis } from '../../raft/types.ts';
import { labelBy, type MetricValues } from '../../util/metrics.ts';
import type { Clock, RaftContext } from '../context.ts';
import type { HealthCheck } from '../http/routes.ts';

/** How far the database may lag behind the commit index. Under load it always lags a little. */
const MAX_STALENESS_MS = 3000;

/** How long the client service thread, if there is one, may be blocked. */
const MAX_STALL_SECONDS = 3;

type HealthContext = Pick<
  RaftContext,
  'clock' | 'identity' | 'stateMachine' | 'raftMetrics' | 'serviceMetrics' | 'shutdown'
>;

/**
 * Runs the readiness checks, which explain why a node cannot serve requests, from startup to
 * shutdown.
 */
export class NodeHealth {
  readonly #clock: Clock;
  readonly #startedAt: Millis;
  #node: HealthContext | null = null;
  #isShuttingDown = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
  }

  /** Connects the checks to the node once recovery is complete. */
  attach(node: HealthContext): void {
    this.#node = node;
    node.shutdown.subscribe(() => {
      this.#isShuttingDown = true;
    });
  }

  get isShuttingDown(): boolean {
    return this.#isShuttingDown;
  }

  ready(): readonly HealthCheck[] {
    const state = this.#node?.raftMetrics?.state ?? null;
    const start = { name: 'start', failure: state ? null : this.#describeStartup() };
    if (!this.#node || !state) return [start];
    const stop = {
      name: 'stop',
      failure: this.#isShuttingDown ? 'this node is shutting down' : null,
    };
    const now = this.#clock.now();
    const checks = Object.entries(READINESS_CHECKS).map(([name, check]) => {
      return { name, failure: check(state, this.#node as HealthContext, now) };
    });
    return [start, stop, ...checks];
  }

  get metrics(): MetricValues {
    const checks = this.ready().map(({ name, failure }) => [name, failure ? 0 : 1] as const);
    return {
      raftmq_ready: checks.every(([, passed]) => passed) ? 1 : 0,
      raftmq_ready_check: labelBy('check', checks),
    };
  }

  #describeStartup(): string {
    const elapsed = formatSeconds(this.#clock.now() - this.#startedAt);
    return `still loading the log and the database after ${elapsed}`;
  }
}

type ReadinessCheck = (state: RaftState, node: HealthContext, now: Millis) => string | null;

const READINESS_CHECKS: Readonly<Record<string, ReadinessCheck>> = {
  member: ({ configuration }, { identity }) =>
    configuration.members.some(({ id }) => id === identity.node)
      ? null
      : 'this node is not a cluster member and is waiting to be added',

  leader: ({ status: { leader } }, { identity, raftMetrics }, now) => {
    if (leader === null) {
      const elapsed = formatSeconds(now - (raftMetrics?.leaderlessSince ?? now));
      return (
        `no leader for ${elapsed}: an election is in progress, or a majority of the voters ` +
        'cannot reach each other'
      );
    }
    if (leader === identity.node || raftMetrics?.links.get(leader)?.up !== false) return null;
    return `not connected to the leader (node ${leader})`;
  },

  database: ({ commit, leaderCommit, log }, { stateMachine, raftMetrics }, now) => {
    const stalenessMs = now - (raftMetrics?.freshAt ?? now);
    if (stalenessMs <= MAX_STALENESS_MS) return null;
    const { applied } = stateMachine;
    if (stalenessMs === Number.POSITIVE_INFINITY) {
      return `replaying the log: applied ${applied} of ${log.last.index} entries`;
    }
    const knownCommit = Math.max(commit, leaderCommit.index);
    return `${formatSeconds(stalenessMs)} behind: applied ${applied} of ${knownCommit} committed entries`;
  },

  thread: (_, { serviceMetrics }) => {
    const seconds = serviceMetrics?.loops.service.stalledSeconds ?? 0;
    if (seconds < MAX_STALL_SECONDS) return null;
    return `the client service thread has been blocked for ${formatSeconds(seconds * 1000)}`;
  },

  disk: ({ unpersistedSince, settings }, _, now) => {
    const waitedMs = now - (unpersistedSince ?? now);
    if (waitedMs < settings.diskStallMs) return null;
    return `a log write has been waiting for the disk for ${formatSeconds(waitedMs)}`;
  },
};

function formatSeconds(ms: Millis): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
