import type { RaftState } from '../../../raft/state/state.ts';
import type { Millis } from '../../../raft/types.ts';
import { labelBy, type MetricValues } from '../../../util/metrics.ts';
import type { Clock, RaftContext } from '../../context.ts';
import type { HealthCheck } from '../http/routes.ts';

/** How far the database may lag behind the leader. Under load it always lags a little. */
export const MAX_STALENESS_MS = 3000;

/** How long a leader may wait for its next commit, unless elections are configured to be slower. */
const MAX_COMMIT_WAIT_MS = 3000;

/** How long the client service thread, if there is one, may be blocked. */
const MAX_STALL_SECONDS = 3;

/** The readiness checks that `/health` also reports. */
const HEALTH_CHECKS: ReadonlySet<string> = new Set(['start', 'stop', 'leader', 'cluster']);

type HealthContext = Pick<
  RaftContext,
  | 'clock'
  | 'identity'
  | 'stateMachine'
  | 'raftMetrics'
  | 'serviceMetrics'
  | 'shutdown'
  | 'peerStatus'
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

  /** The result of `/health`: the node is running, and is in one cluster with a working leader. */
  get isHealthy(): boolean {
    return this.ready().every(({ name, failure }) => failure === null || !HEALTH_CHECKS.has(name));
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

  leader: (state, { identity, raftMetrics, peerStatus }, now) => {
    const { leader } = state.status;
    if (leader === identity.node) return findCommitFailure(state, raftMetrics, now);
    const { awaited = [], silent = [] } = peerStatus?.current ?? {};
    if (leader === null && awaited.length > 0) {
      return `waiting for node ${awaited.join(', ')} before creating the cluster (bootstrap = all)`;
    }
    if (leader === null) {
      const elapsed = formatSeconds(now - (raftMetrics?.leaderlessSince ?? now));
      return (
        `no leader for ${elapsed}: an election is in progress, or a majority of the voters ` +
        'cannot reach each other'
      );
    }
    // A link that has never been up has no record.
    if (!raftMetrics?.links.get(leader)?.up) return `not connected to the leader (node ${leader})`;
    if (!silent.includes(leader)) return null;
    return `only heartbeats arrive from the leader (node ${leader}): it cannot connect to this node's peer port`;
  },

  cluster: (_, { peerStatus }) => {
    const conflicts = peerStatus?.current.conflicts ?? [];
    const nodes = conflicts.filter(({ reason }) => reason === 'cluster').map(({ node }) => node);
    if (nodes.length === 0) return null;
    return `node ${nodes.join(', ')} belongs to another running cluster with the same name`;
  },

  database: ({ commit, leaderCommit, log, status }, { stateMachine, raftMetrics }, now) => {
    const stalenessMs = now - (raftMetrics?.freshness.freshAt ?? now);
    if (stalenessMs <= MAX_STALENESS_MS) return null;
    const { applied } = stateMachine;
    const isStarting = stalenessMs === Number.POSITIVE_INFINITY;
    const knownCommit = Math.max(commit, leaderCommit.index);
    if (isStarting && applied < log.last.index && knownCommit <= log.last.index) {
      return `replaying the log: applied ${applied} of ${log.last.index} entries`;
    }
    const lag = isStarting ? 'catching up' : `${formatSeconds(stalenessMs)} behind`;
    if (applied < knownCommit)
      return `${lag}: applied ${applied} of ${knownCommit} committed entries`;
    // The check `leader` reports a missing leader.
    return status.leader === null ? null : "waiting to compare the database with the leader's";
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

/** Returns the reason why this node, which is the leader, cannot commit, or null if it can. */
function findCommitFailure(
  { status, settings }: RaftState,
  raftMetrics: HealthContext['raftMetrics'],
  now: Millis,
): string | null {
  if (status.isReplicationStalled) {
    return 'this node is the leader, but its entries do not reach a majority of the voters';
  }
  const waitedMs = now - (raftMetrics?.commitPendingSince ?? now);
  if (waitedMs < Math.max(MAX_COMMIT_WAIT_MS, 2 * settings.electionMsMax)) return null;
  return `this node is the leader, but has committed none of its pending entries for ${formatSeconds(waitedMs)}`;
}

function formatSeconds(ms: Millis): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
