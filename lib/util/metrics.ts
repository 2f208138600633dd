/**
 * Every number that a node tells of itself, as Prometheus takes them. The end of a name says of which kind it is:
 * `_total` only grows, `_duration_seconds` and `_delay_seconds` are histograms.
 */
export const METRICS = {
  raftmq_ready: '1 if the node can serve requests now.',
  raftmq_ready_check: '1 for each part of /readyz that is well; that says in words what is not.',
  raftmq_log_messages_total: 'Lines in the log of the node that somebody should see to, by level.',
  raftmq_term: 'Current term.',
  raftmq_commit_index: 'Last log index known to be committed.',
  raftmq_applied_index: 'Last log index applied to the state machine.',
  raftmq_last_index: 'Last log index of this node.',
  raftmq_first_index: 'First log index of this node; a snapshot stands for what is before.',
  raftmq_snapshot_index: 'Last log index in the newest snapshot, 0 if there is none.',
  raftmq_revision: 'Writes that have changed the store.',
  raftmq_leader: 'Id of the leader, 0 if none is known.',
  raftmq_members_index: 'Log index of the configuration of the cluster.',
  raftmq_uptime_milliseconds: 'Time since this node started.',
  raftmq_members: 'Nodes of the cluster, voters and learners.',
  raftmq_is_voter: '1 if this node votes.',
  raftmq_is_leader: '1 if this node leads.',
  raftmq_databases_differing: 'Nodes that were found to have another database than this one.',
  raftmq_snapshot_attempts: 'Snapshots in a row to the follower that needs most of them.',
  raftmq_node_info: 'Which node this is, and what runs there.',
  raftmq_cluster_version_spoken: 'Newest version of the cluster that this node speaks.',
  raftmq_watched_prefixes: 'Different beginnings of keys that somebody watches at this node.',
  raftmq_leader_changes_total: 'Leaders that this node has learned of.',
  raftmq_elections_total: 'How often this node stood for election.',
  raftmq_log_sync_duration_seconds: 'Time to write and sync what goes to the log together.',
  raftmq_commit_duration_seconds: 'Of a leader: time until a majority has an entry on disk.',
  raftmq_snapshots_total: 'What happened to snapshots.',
  raftmq_link_up: '1 if this node has a connection to that one.',
  raftmq_link_breaks_total: 'How often the connection to that node broke.',
  raftmq_cluster_version: 'What the cluster has switched on, once all nodes could speak it.',
  raftmq_voters: 'Nodes that vote, as the configuration of the cluster has them.',
  raftmq_follower_lag_entries: 'Of a leader: entries that the disk of that follower lacks.',
  raftmq_follower_silence_seconds: 'Of a leader: time since it heard from that follower.',
  raftmq_failures_tolerated: 'Of a leader: voters that may still fail before writes stop.',
  raftmq_requests_total: 'Requests of clients of this node. Unknown: may have been done.',
  raftmq_requests_refused_total: 'Those that were not carried out, by the code of the reply.',
  raftmq_request_exceptions_total: 'Requests that failed because this node threw an exception.',
  raftmq_request_duration_seconds: 'Time from arrival to reply, without those that were rejected.',
  raftmq_pending_requests: 'Requests that wait for their answer.',
  raftmq_pending_requests_limit: 'How many may wait: more are refused with BUSY.',
  raftmq_pending_request_bytes: 'Size of the requests that wait.',
  raftmq_sessions: 'Sessions of clients.',
  raftmq_leases: 'Leases that are granted.',
  raftmq_apply_duration_seconds: 'Time to apply a batch of entries to the state machine.',
  raftmq_event_loop_delay_seconds: 'By how much the event loop is late for a timer.',
  raftmq_event_loop_active_seconds_total: 'Time in which the event loop had something to do.',
  nodejs_gc_duration_seconds: 'Time in which garbage was collected.',
  process_resident_memory_bytes: 'Resident memory.',
  process_cpu_seconds_total: 'CPU time used.',
  process_start_time_seconds: 'Start, in seconds since 1970.',
  nodejs_heap_size_total_bytes: 'Heap of the first thread.',
  nodejs_heap_size_used_bytes: 'What of it is used.',
  nodejs_external_memory_bytes: 'Memory of C++ objects.',
  process_open_fds: 'Open files and sockets.',
  process_max_fds: 'How many there may be.',
  raftmq_connections: 'Connections that others have made to this node, by port.',
  raftmq_disk_used_bytes: 'What the node takes on its disk, by part of its directory.',
  raftmq_disk_free_bytes: 'What is free on the disk of the node.',
  raftmq_disk_size_bytes: 'Size of the disk of the node.',
  raftmq_handshakes_refused_total: 'Connections that were refused, by port and reason.',
  raftmq_requests_denied_total: 'Requests that the key of the client does not allow, by its role.',
} as const;

/** What they are at the moment: one number, or one for each set of labels. */
export type MetricValues = {
  readonly [Name in keyof typeof METRICS]?: Value | readonly LabeledValue[];
};
export type LabeledValue = readonly [labels: Labels, value: Value];
type Value = number | Histogram;
type Labels = Readonly<Record<string, string | number>>;

/** Each with its name as that label. */
export function labelBy(label: string, values: Iterable<readonly [string | number, Value]>) {
  return [...values].map(([name, value]): LabeledValue => [{ [label]: name }, value]);
}

/** Where the steps of each histogram end, in seconds. */
const BUCKET_BOUNDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const;
const SUM_INDEX = BUCKET_BOUNDS.length + 1;

/** A histogram as it is at the moment. */
export type HistogramData = ReturnType<typeof Histogram.read>;

/** How long something took, each time: a histogram. One thread counts, any may read. */
export class Histogram {
  static readonly SLOTS = BUCKET_BOUNDS.length + 2;
  readonly #slots: Float64Array;

  /** @param numbers all 0 at first; memory that threads share, if several look at it. */
  constructor(slots: Float64Array = new Float64Array(Histogram.SLOTS)) {
    this.#slots = slots;
  }

  /** @param times how many took so long: those of a run are counted together. */
  add(ms: number, times = 1): void {
    const seconds = ms / 1000;
    let bucket = 0;
    while (bucket < BUCKET_BOUNDS.length && seconds > (BUCKET_BOUNDS[bucket] as number))
      bucket += 1;
    (this.#slots[bucket] as number) += times;
    (this.#slots[SUM_INDEX] as number) += seconds * times;
  }

  get count(): number {
    return Histogram.read([this]).count;
  }

  /** Several together. The last of `counts` is that of an open step. */
  static read(parts: readonly Histogram[]) {
    const slots = Array.from({ length: Histogram.SLOTS }, (_, index) =>
      parts.reduce((sum, part) => sum + (part.#slots[index] as number), 0),
    );
    const counts = slots.slice(0, SUM_INDEX);
    const count = counts.reduce((sum, times) => sum + times, 0);
    return { count, sum: slots[SUM_INDEX] as number, bounds: BUCKET_BOUNDS, counts };
  }

  /** As a histogram is written: what took no longer than each step, the sum, and how many there were. */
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
