import type { QueueSummary } from '../../protocol/client/queue-fields.ts';
import { BATCH_TOPIC_PREFIX, KEY_TOPIC_PREFIX, parseBatchTopic } from '../../protocol/events.ts';
import { NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { LabeledValue, MetricValues } from '../../util/metrics.ts';
import type { RaftContext } from '../context.ts';
import { collectRaftMetrics } from '../observability/metrics/raft.ts';
import type { ServiceMetrics } from '../observability/metrics/requests.ts';
import { CONFLICT_REASONS } from '../observability/peer-status.ts';
import type { QueueOverview } from '../observability/queue-scan.ts';
import type { buildStatusReply } from '../requests/local-queries.ts';

const JOB_STATES = ['ready', 'running', 'delayed', 'dead'] as const;

/** The node's status, which is empty until the node has started. */
export type PartialStatus = Partial<ReturnType<typeof buildStatusReply>>;

/** Collects the Raft, request and authentication metrics of a running node. */
export function collectMetrics(context: RaftContext, status: PartialStatus): MetricValues {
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
