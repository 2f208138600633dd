import { BATCH_TOPIC_PREFIX, KEY_TOPIC_PREFIX, parseBatchTopic } from '../../protocol/events.ts';
import { NEWEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Numbers } from '../../util/metrics.ts';
import type { LoopWorld } from '../context.ts';
import type { statusOf } from '../requests/local-queries.ts';
import { raftNumbers } from './raft.ts';
import type { ServiceCounts } from './requests.ts';

/** Nothing until the node has begun. */
export type Status = Partial<ReturnType<typeof statusOf>>;

/** What a node that runs tells in numbers. */
export function numbersOf(world: LoopWorld, status: Status): Numbers {
  const { accessCounts, counts, raftCounts, clock, identity, version } = world;
  const { cluster, node } = identity;
  const sending = [...(world.snapshots?.traffic.outgoing.values() ?? [])];
  return {
    ...statusNumbers(status),
    raftmq_snapshot_attempts: Math.max(0, ...sending.map(({ attempt }) => attempt)),
    raftmq_node_info: [[{ cluster, node, version, nodejs: process.version }, 1]],
    raftmq_cluster_version_spoken: identity.version ?? NEWEST_VERSION,
    raftmq_watched_prefixes: watchedPrefixes(world.network),
    ...(raftCounts && raftNumbers(raftCounts, clock.now())),
    ...(counts && serviceNumbers(world, counts)),
    ...accessCounts?.metrics,
  };
}

function statusNumbers(status: Status): Numbers {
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
  };
}

function watchedPrefixes(network: LoopWorld['network']): number {
  const each = network
    .listSubscriptions(KEY_TOPIC_PREFIX)
    .map((topic) => topic.slice(KEY_TOPIC_PREFIX.length));
  return new Set([...each, ...network.listSubscriptions(BATCH_TOPIC_PREFIX).map(parseBatchTopic)])
    .size;
}

/** What clients ask, and how busy that keeps the threads. */
function serviceNumbers({ limits }: LoopWorld, counts: ServiceCounts): Numbers {
  const threads = Object.entries(counts.loops).filter(([, loop]) => loop.isWatched);
  return {
    ...counts.requests.numbers,
    raftmq_pending_requests: counts.held('pendingRequests'),
    raftmq_pending_requests_limit: limits.pendingRequests,
    raftmq_pending_request_bytes: counts.held('pendingBytes'),
    raftmq_sessions: counts.held('sessions'),
    raftmq_leases: counts.held('leases'),
    raftmq_apply_duration_seconds: counts.applies,
    raftmq_event_loop_delay_seconds: threads.map(([thread, { delays }]) => [{ thread }, delays]),
    raftmq_event_loop_active_seconds_total: threads.map(([thread, { activeSeconds }]) => {
      return [{ thread }, activeSeconds];
    }),
    nodejs_gc_duration_seconds: threads.flatMap(([thread, { collections }]) =>
      [...collections].map(([kind, durations]) => [{ thread, kind }, durations] as const),
    ),
  };
}
