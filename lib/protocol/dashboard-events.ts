import type { Configuration, Index, NodeId, Term } from '../raft/types.ts';
import type { LogFields, LogLevel } from '../util/logger.ts';
import type { QueueSummary, WireGroup, WireRecord } from './client/queue-fields.ts';
import type { HealthReport } from './health.ts';

/**
 * The events that nodes publish for the dashboard (lib/dashboard) while one is open. Nodes of
 * different versions exchange them, so all property names and tuple positions are part of the wire
 * format.
 */
export const DASHBOARD_TOPIC_PREFIX = 'page.';
export const BACKLOG_TOPIC_PREFIX = `${DASHBOARD_TOPIC_PREFIX}past.`;
export type BacklogTopic = `page.past.${string}`;

/** The state of a node, published several times per second while it changes. */
export type NodeReport = {
  /** The node's start time in ms since the epoch, which distinguishes its processes. */
  readonly run: number;
  readonly version: string;
  /** The address of the node's own dashboard, or null if it has none. */
  readonly http: string | null;
  readonly role: 'follower' | 'precandidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: NodeId | null;
  /** The first index in the log. `last` is the last one. */
  readonly first: Index;
  readonly commit: Index;
  readonly applied: Index;
  readonly last: Index;
  readonly members: Pick<Configuration, 'voters' | 'outgoing' | 'learners'> & {
    readonly index: Index;
  };
  /** The peers to which the node is connected. */
  readonly links: readonly NodeId[];
  /** On a leader: the replication state of each other node. */
  readonly others: readonly FollowerReport[];
  readonly logBytes: number;
  /** The node's latency histograms since startup, or null if metrics are not collected. */
  readonly work: LatencyHistograms | null;
  readonly health?: HealthReport;
  readonly space?: DataReport;
};

/** The size of a node's data in bytes, and a message for each limit that it is near. */
export type DataReport = {
  readonly data: number;
  /** Null if the file system does not report its size. */
  readonly dataLimit: number | null;
  readonly warnings: readonly string[];
};

/** Counts for each histogram bucket in `bounds` (in seconds), followed by the overflow count. */
export type LatencyHistograms = Readonly<
  Record<'bounds' | 'writes' | 'reads' | 'syncs', readonly number[]>
>;

/** A follower's lag in entries and its reply delay. Each is null until a new leader learns it. */
export type FollowerReport = readonly [id: NodeId, lag: number | null, delayMs: number | null];

/**
 * A node's log events (`happenings`) and traced peer messages (`letters`). An update has either the
 * items since the previous update, or the backlog: all recent items that the node has kept.
 */
export type TimelineUpdate = {
  readonly happenings: readonly LogEvent[];
  readonly letters: readonly TracedMessage[];
};

/** The events and messages received from one node, deduplicated. */
export type NodeTimeline = {
  readonly events: Map<number, LogEvent>;
  readonly messages: Map<string, TracedMessage>;
};

/** Merges an update into a timeline, keeping the newest `itemsMax` events and `itemsMax` messages. */
export function addToTimeline(
  timeline: NodeTimeline,
  { happenings, letters }: TimelineUpdate,
  itemsMax: number,
): void {
  for (const event of happenings) timeline.events.set(event[0], event);
  for (const message of letters) timeline.messages.set(message.join(), message);
  evictOldest(timeline.events, itemsMax);
  evictOldest(timeline.messages, itemsMax);
}

function evictOldest(entries: Map<unknown, unknown>, itemsMax: number): void {
  for (const name of entries.keys()) {
    if (entries.size <= itemsMax) return;
    entries.delete(name);
  }
}

/**
 * One diagnostic log event of a node. `number` is a sequence number that the node never reuses. The
 * message texts are in lib/util/log-messages.ts.
 */
export type LogEvent = readonly [
  number: number,
  at: number,
  level: LogLevel,
  event: string,
  fields: LogFields,
];

/**
 * An election message, or a heartbeat close to an election. `peer` is the other node, or 0 for a
 * broadcast. `detail` indicates whether a vote was granted, or is the round of a heartbeat.
 */
export type TracedMessage = readonly [
  at: number,
  direction: 'to' | 'from',
  peer: NodeId,
  kind: TracedMessageKind,
  term: Term,
  detail: number,
];

export type TracedMessageKind =
  'PreVote' | 'PreVoteReply' | 'RequestVote' | 'RequestVoteReply' | 'TimeoutNow' | 'Heartbeat';

export type KeyListing =
  | {
      readonly prefix: string;
      readonly keys: readonly (readonly [key: string, rev: number, value: string])[];
      /** Whether more keys have the prefix than are listed. */
      readonly more: boolean;
      /** The details of the key that the query names, if it names one. */
      readonly chosen: KeyDetails | null;
      /** The retained versions of the chosen key, oldest first. */
      readonly versions: readonly KeyVersion[];
      /** Whether newer versions may follow. The next query continues the search. */
      readonly isSearching?: boolean;
      readonly opened?: KeyVersion | undefined;
    }
  | { readonly problem: string };

export type KeyDetails =
  | { readonly key: string; readonly found: false }
  | {
      readonly key: string;
      readonly found: true;
      readonly value: string;
      readonly rev: number;
      readonly created: number;
      readonly version: number;
    };

/** One version of a key. `value` is null for a deletion. */
export type KeyVersion = readonly [rev: number, value: string | null];

/** The number of work queues, and a limited selection of them. */
export type QueueListing = { readonly count: number; readonly rows: readonly QueueSummary[] };

/** A page of the queues that a search has found. */
export type QueueResults = {
  readonly rows?: readonly QueueSummary[];
  readonly next?: string | null;
  readonly problem?: string;
};

export type GroupRow = Pick<WireGroup, 'group' | 'ready' | 'running' | 'delayed' | 'paused'>;
export type GroupDetails = WireGroup & { readonly waits: readonly string[] };

/** A record of `queue.jobs` (docs/api/operations.md), with previews of its value, result and progress. */
export type JobRow = WireRecord<string>;

export type JobListing =
  | { readonly problem: string }
  | {
      readonly info: QueueSummary;
      readonly jobs: readonly JobRow[];
      readonly groups?: readonly GroupRow[];
      /** The counts of the group that the query names, if the cluster keeps them. */
      readonly group?: GroupDetails;
      readonly next: string | null;
      /** Why the jobs are missing, as before the cluster has been upgraded. */
      readonly jobsProblem?: string;
    };

export type DashboardMessage =
  | { readonly queues: QueueListing }
  | { readonly hello: DashboardHello }
  | { readonly node: NodeId; readonly report: NodeReport }
  | { readonly node: NodeId; readonly news: TimelineUpdate };

export type DashboardHello = {
  readonly node: NodeId;
  readonly cluster: string;
  readonly version: string;
  /** Whether this viewer is allowed to see database keys and queues. */
  readonly seesKeys: boolean;
  readonly target: CommandTarget;
};

/** Describes how the `raftmq` command reaches the node that serves the dashboard. */
export type CommandTarget = {
  readonly endpoint: string;
  readonly needsKeys: boolean;
  /** True if only the node's data directory has its secret, so that the endpoint is not enough. */
  readonly needsData?: boolean;
};
