/**
 * The name and help string of every Prometheus metric. The suffix determines the type: `_total` is
 * a counter, `_duration_seconds` and `_delay_seconds` are histograms, and all others are gauges.
 */
export const METRICS = {
  raftmq_ready: 'Whether this node is ready to serve requests (1) or not (0).',
  raftmq_ready_check: 'Whether each readiness check of /readyz passes (1) or fails (0), by check.',
  raftmq_log_messages_total: 'Total number of warnings and errors logged by this node, by level.',
  raftmq_term: 'Current Raft term of this node.',
  raftmq_commit_index: 'Highest Raft log index that this node knows to be committed.',
  raftmq_applied_index: 'Highest Raft log index applied to the state machine.',
  raftmq_last_index: 'Index of the last entry in the Raft log of this node.',
  raftmq_first_index:
    'Index of the first entry in the Raft log of this node. Earlier entries have been compacted.',
  raftmq_snapshot_index:
    'Last Raft log index included in the latest snapshot, or 0 if there is no snapshot.',
  raftmq_revision: 'Current revision of the key-value store, which increases with every change.',
  raftmq_leader: 'Node ID of the current leader, or 0 if no leader is known.',
  raftmq_members_index: 'Raft log index of the current membership configuration.',
  raftmq_uptime_milliseconds: 'Time since this node started, in milliseconds.',
  raftmq_members: 'Number of cluster members, including voters and learners.',
  raftmq_is_voter: 'Whether this node is a voter (1) or not (0).',
  raftmq_is_leader: 'Whether this node is the leader (1) or not (0).',
  raftmq_database_damaged:
    'Whether this process found its database damaged at startup and rebuilt it from the log.',
  raftmq_databases_differing:
    'Number of nodes whose database was found to differ from the database of this node.',
  raftmq_conflicting_nodes:
    'Number of peers that belong to another cluster or run another state machine, by reason (cluster, data or machine).',
  raftmq_snapshot_attempts:
    'Highest number of consecutive snapshots sent to a follower that is still receiving one.',
  raftmq_node_info:
    'Constant 1, labeled with the cluster name (cluster), node ID (node), raftmq version (version) and Node.js version (nodejs).',
  raftmq_cluster_version_spoken: 'Highest cluster version that this node supports.',
  raftmq_watched_prefixes: 'Number of distinct key prefixes being watched on this node.',
  raftmq_leader_changes_total: 'Total number of leader changes seen by this node.',
  raftmq_elections_total: 'Total number of elections started by this node.',
  raftmq_log_sync_duration_seconds:
    'Time to write and fsync one batch to the write-ahead log, in seconds.',
  raftmq_commit_duration_seconds:
    'Time from appending an entry until a majority has it on disk, in seconds. Measured on the leader.',
  raftmq_snapshots_total:
    'Total number of snapshot events on this node, by event (taken, failed, received, damaged, sent or lost).',
  raftmq_last_backup_timestamp_seconds:
    'Unix time at which this node last finished sending a backup, or 0 if it has sent none since it started.',
  raftmq_link_up: 'Whether this node is connected to a peer (1) or not (0), by peer.',
  raftmq_link_breaks_total: 'Total number of lost connections to a peer, by peer.',
  raftmq_cluster_version:
    'Cluster version currently enabled. A version is enabled once all members support it.',
  raftmq_voters: 'Number of voting members in the current membership configuration.',
  raftmq_follower_lag_entries:
    'Number of log entries that a follower has not yet persisted, by follower. Reported by the leader.',
  raftmq_follower_silence_seconds:
    'Time since the last message from a follower, in seconds, by follower. Reported by the leader.',
  raftmq_failures_tolerated:
    'Number of healthy voters beyond a majority, which can fail without affecting writes. A healthy voter is ready, keeps up and has disk space. Reported by the leader.',
  raftmq_requests_total:
    'Total number of client requests received by this node, by operation (op) and result (ok, rejected or unknown). A request with the result unknown may have taken effect. A forwarded request counts only on the node that received it.',
  raftmq_requests_refused_total:
    'Total number of client requests that returned an error, by error code (code). Excludes takes rejected with NO_LEADER or SHUTTING_DOWN.',
  raftmq_request_exceptions_total:
    'Total number of requests that failed because this node threw an exception.',
  raftmq_request_duration_seconds:
    'Time from receiving a client request to replying, in seconds, by operation (op). Excludes rejected requests, and the time that a take waits for a job.',
  raftmq_pending_requests:
    'Number of client requests waiting for a reply. Excludes takes that wait for a job.',
  raftmq_pending_requests_limit:
    'Maximum number of pending client requests. Further requests are rejected with BUSY.',
  raftmq_pending_request_bytes: 'Total size of the client requests waiting for a reply, in bytes.',
  raftmq_slow_consumers_total:
    'Total number of times that a client or subscriber exceeded a limit on unread data, by action (reject-requests, drop-replies, drop-events or reset-subscribers).',
  raftmq_sessions: 'Number of open client sessions.',
  raftmq_leases: 'Number of active leases.',
  raftmq_channel_messages_total:
    'Total number of messages that clients have sent to channels through this node.',
  raftmq_channel_bytes_total:
    'Total size of the requests with which clients have sent messages to channels through this node, in bytes.',
  raftmq_queues: 'Number of work queues.',
  raftmq_queue_jobs:
    'Number of jobs in a queue, by queue and state (ready, running, delayed or dead). On a busy node, queue metrics can be two minutes old.',
  raftmq_queue_held_jobs: 'Number of ready jobs of a queue that wait for their group or key.',
  raftmq_queue_startable_jobs:
    'Number of ready jobs that more workers could start now, given the groups, pause and limits of their queue.',
  raftmq_queue_bytes: 'Total size of the jobs in a queue, including dead letters, in bytes.',
  raftmq_queue_limit_bytes: 'Size beyond which a queue rejects jobs with QUEUE_FULL, in bytes.',
  raftmq_queue_oldest_age_seconds:
    'Time for which the oldest ready job of a queue has been ready, in seconds, or 0 if there is none.',
  raftmq_queue_suspect_jobs:
    'Number of ready, delayed or running jobs of a queue whose worker has crashed at least twice.',
  raftmq_queue_paused: 'Whether a queue is paused (1) or not (0).',
  raftmq_queue_published_total: 'Total number of jobs published to a queue since it was created.',
  raftmq_queue_acknowledged_total:
    'Total number of jobs of a queue that were acknowledged since it was created.',
  raftmq_other_queues_oldest_age_seconds:
    'Highest age of a ready job among the queues that have no time series of their own, in seconds.',
  raftmq_other_queues_usage_ratio:
    'Highest ratio of size to limit among the queues that have no time series of their own.',
  raftmq_other_queues_dead_jobs:
    'Number of dead letters in the queues that have no time series of their own.',
  raftmq_apply_duration_seconds:
    'Time to apply one batch of entries to the state machine, in seconds.',
  raftmq_event_loop_delay_seconds:
    'Event loop delay, measured as the lateness of a timer, in seconds, by thread (raft or service).',
  raftmq_event_loop_active_seconds_total:
    'Total time that the event loop was busy, in seconds, by thread.',
  nodejs_gc_duration_seconds: 'Duration of garbage collections, in seconds, by thread and kind.',
  process_resident_memory_bytes: 'Resident memory size of the process, in bytes.',
  process_cpu_seconds_total: 'Total user and system CPU time used by the process, in seconds.',
  process_start_time_seconds: 'Start time of the process, in seconds since the Unix epoch.',
  nodejs_heap_size_total_bytes: 'Total size of the V8 heap of the main thread, in bytes.',
  nodejs_heap_size_used_bytes: 'Used size of the V8 heap of the main thread, in bytes.',
  nodejs_external_memory_bytes:
    'Memory used by C++ objects that are bound to JavaScript objects, in bytes.',
  process_open_fds: 'Number of open file descriptors.',
  process_max_fds: 'Maximum number of open file descriptors.',
  raftmq_connections:
    'Number of open incoming connections to this node, by port (client, events or peer). Linux only.',
  raftmq_disk_used_bytes:
    'Disk space used by the data directory of this node, in bytes, by part (log, database, snapshots or recordings).',
  raftmq_disk_free_bytes:
    'Available space on the file system that holds the data directory, in bytes.',
  raftmq_disk_size_bytes: 'Total size of the file system that holds the data directory, in bytes.',
  raftmq_disk_required_bytes:
    'Free space that this node keeps for a flush, its next snapshot and deletes, in bytes.',
  raftmq_disk_data_bytes: 'Size of the live data on the disk of this node, in bytes.',
  raftmq_disk_data_limit_bytes:
    'Size of the live data at which the disk of this node is full, in bytes. Publishes end at 90%.',
  raftmq_no_space:
    'Whether growing writes are rejected because this node has reached a limit, by limit (disk or quota).',
  raftmq_database_file_bytes: 'Size of the database file, in bytes.',
  raftmq_database_in_use_bytes: 'Size of the pages of the database file that are in use, in bytes.',
  raftmq_database_stored_bytes:
    'Total size of the keys, values and jobs, in bytes, or 0 if no quota is set.',
  raftmq_database_quota_bytes: 'The setting db.quotaBytes, or 0 if no quota is set.',
  raftmq_database_defragmentations_total:
    'Total number of times that the database file was defragmented.',
  raftmq_key_problems: 'Number of files in the directory access.keys that the node cannot use.',
  raftmq_handshakes_refused_total:
    'Total number of connections rejected during the handshake, by port and reason (unknown-key, no-node, no-key, other-cluster, protocol or broken-off).',
  raftmq_requests_denied_total:
    'Total number of requests denied because the client lacks permission, by role (read, write, or none for a revoked key).',
} as const;

/** The current values of some metrics. Each has one value, or one value per label set. */
export type MetricValues = {
  readonly [Name in keyof typeof METRICS]?: Value | readonly LabeledValue[];
};
export type LabeledValue = readonly [labels: Labels, value: Value];
type Value = number | Histogram;
type Labels = Readonly<Record<string, string | number>>;

/** Converts name-value pairs to labeled values, using each name as the value of `label`. */
export function labelBy(label: string, values: Iterable<readonly [string | number, Value]>) {
  return [...values].map(([name, value]): LabeledValue => [{ [label]: name }, value]);
}

/** The upper bounds of the histogram buckets, in seconds. */
const BUCKET_BOUNDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const;
const SUM_INDEX = BUCKET_BOUNDS.length + 1;

/** A point-in-time copy of a histogram. */
export type HistogramData = ReturnType<typeof Histogram.read>;

/** A histogram of durations. One thread records values, and any thread can read them. */
export class Histogram {
  /** The storage size: one slot per bucket, one for the +Inf bucket and one for the sum. */
  static readonly SLOTS = BUCKET_BOUNDS.length + 2;
  readonly #slots: Float64Array;

  /** @param slots zero-filled storage. Use shared memory if other threads read the histogram. */
  constructor(slots: Float64Array = new Float64Array(Histogram.SLOTS)) {
    this.#slots = slots;
  }

  /** @param observations the number of observations with this duration, so that a batch takes one call. */
  add(ms: number, observations = 1): void {
    const seconds = ms / 1000;
    let bucket = 0;
    while (bucket < BUCKET_BOUNDS.length && seconds > (BUCKET_BOUNDS[bucket] as number))
      bucket += 1;
    (this.#slots[bucket] as number) += observations;
    (this.#slots[SUM_INDEX] as number) += seconds * observations;
  }

  get count(): number {
    return Histogram.read([this]).count;
  }

  /** Returns the sum of several histograms. The last element of `counts` is the +Inf bucket. */
  static read(parts: readonly Histogram[]) {
    const slots = Array.from({ length: Histogram.SLOTS }, (_, index) =>
      parts.reduce((sum, part) => sum + (part.#slots[index] as number), 0),
    );
    const counts = slots.slice(0, SUM_INDEX);
    const count = counts.reduce((sum, observations) => sum + observations, 0);
    return { count, sum: slots[SUM_INDEX] as number, bounds: BUCKET_BOUNDS, counts };
  }

  /** Returns the Prometheus samples: the cumulative buckets, the sum and the count. */
  samples(name: string, labels: Labels) {
    const { count, sum, counts } = Histogram.read([this]);
    let cumulative = 0;
    const buckets = [...BUCKET_BOUNDS, '+Inf'].map((le, i) => {
      cumulative += counts[i] as number;
      return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: cumulative };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: sum },
      { metricName: `${name}_count`, labels, value: count },
    ];
  }
}
