import type { Message } from '../raft/message.ts';
import type { Index, NodeId, Term } from '../raft/types.ts';
import { checksum } from '../util/checksum.ts';
import type { Inlined } from '../util/inlined.ts';
import * as is from './codec.ts';
import type { BacklogTopic, NodeReport, TimelineUpdate } from './dashboard-events.ts';
import { unpackMap } from './msgpack/decode.ts';
import { packPortable } from './msgpack/encode.ts';
import type { Raw } from './msgpack/raw.ts';
import type { NodeIdentity } from './peer/envelope.ts';
import { HEARTBEAT_CODEC } from './peer/raft-messages.ts';
import { quote } from './quote.ts';
import { decodeSelector, encodeSelector, type Selector, selectorText } from './selectors.ts';
import type { BundleConfirmation } from './watch-bundles.ts';

/**
 * The topic of heartbeats, which are the only events that peers act on. Clients may also subscribe.
 */
export const HEARTBEAT_TOPIC = 'raft.heartbeat';
/** Peers subscribe to this topic too, so that they do not wait for a leader that has stepped down. */
export const ROLE_TOPIC = 'raft.role';

/** The fields of each topic's events, in addition to EventHeader (docs/protocol.md#events). */
export type EventFields = {
  readonly 'raft.heartbeat': ReturnType<typeof createHeartbeatFields>;
  readonly 'raft.role': { readonly role: string; readonly term: Term };
  readonly 'raft.leader': { readonly leader: NodeId | null; readonly term: Term };
  readonly 'raft.commit': { readonly commit: Index; readonly applied: Index; readonly rev: number };
  readonly 'raft.snapshot': SnapshotEventFields;
  readonly 'raft.members': {
    readonly members: readonly Readonly<Record<string, unknown>>[];
    readonly joint: boolean;
    readonly index: Index;
  };
  readonly 'cluster.version': { readonly from: number; readonly to: number };
  readonly 'peer.up': { readonly peer: NodeId };
  readonly 'peer.down': { readonly peer: NodeId };
  readonly 'node.start': { readonly version: string };
  readonly 'node.stop': { readonly version: string };
  readonly 'watch.progress': NodeProgressFields;
  readonly 'watch.status': WatchStatusFields;
  readonly 'page.report': NodeReport;
  readonly 'page.news': TimelineUpdate;
  readonly [backlog: BacklogTopic]: TimelineUpdate;
  readonly [key: KeyTopic]: KeyChange;
  readonly [prefix: BatchTopic]: BatchFields;
  readonly [prefix: ProgressTopic]: ProgressFields;
  readonly [prefix: ExactProgressTopic]: ProgressFields;
};

/** Reports that this node has taken, sent, received or installed a snapshot. */
export type SnapshotEventFields = {
  readonly kind: 'taken' | 'sent' | 'received' | 'installed';
  readonly index: Index;
  readonly bytes: number;
  readonly from?: NodeId;
  readonly to?: NodeId;
};

export type KeyTopic = `kv.${string}`;
export type ProgressTopic = `mark.${string}`;
/** Consists of `batch.` and an encoded selector. */
export type BatchTopic = `batch.${string}`;
/** Has the same form as a batch topic. */
export type ExactProgressTopic = `progress.${string}`;
export type Topic = keyof EventFields;

export type KeyChange = {
  readonly rev: number;
  readonly key: string;
  readonly after?: PreviousRevs;
  /** Set if the log entry made a later change. In a batch, only changes under its prefix count. */
  readonly continues?: true;
} & ({ readonly value: Raw } | { readonly deleted: true });

/**
 * One pair for each watched prefix of a changed key: the length of the prefix in bytes, and a
 * revision. No key with that prefix changed between that revision and this change.
 */
export type PreviousRevs = readonly (readonly [prefixBytes: number, rev: number])[];

/** All changes under a prefix with `after < revision <= rev`, in the format of `changes`. */
export type BatchFields = {
  readonly after: number;
  readonly rev: number;
  readonly changes: readonly KeyChange[];
  /** Indicates that a change without `continues` ends its log entry. */
  readonly boundaries: true;
  readonly confirms?: BundleConfirmation;
};

/** A progress notification: no key with the prefix changed after revision `last`, up to `rev`. */
export type ProgressFields = {
  readonly rev: number;
  readonly last: number;
  /** The time until the next notification for this prefix, in ms. A busy node may be late. */
  readonly every: number;
  /** Indicates that the node supports batch topics. */
  readonly batches: true;
  /** The cluster ID, once there is one. Revisions are only comparable within one cluster ID. */
  readonly history?: number;
  readonly confirms?: BundleConfirmation;
};

/** The progress of the node as a whole. `every` is that of its notifications for each prefix. */
export type NodeProgressFields = Omit<ProgressFields, 'last' | 'confirms'> & {
  /** Counts these events. A gap shows that the node has dropped events for this subscriber. */
  readonly round: number;
  /** Indicates that the node supports exact progress topics and its status. */
  readonly exact: true;
};

/** The status from which a watcher learns that the node is alive, and detects lost events. */
export type WatchStatusFields = Omit<NodeProgressFields, 'batches' | 'exact'> & {
  /** The node has published the progress of every watched prefix up to at least this revision. */
  readonly notified: number;
  readonly term: Term;
  /** Null if the node has no leader, has not heard from it lately, or lags behind it. */
  readonly leader: NodeId | null;
  readonly membersIndex: Index;
};

/** Published at a fixed interval, however many prefixes are watched. */
export const NODE_PROGRESS_TOPIC = 'watch.progress';
/** Published when the status changes, and otherwise at `WATCH_STATUS_INTERVAL_MS`. */
export const WATCH_STATUS_TOPIC = 'watch.status';
export const WATCH_STATUS_INTERVAL_MS = 500;
export const PROGRESS_TOPIC_PREFIX = 'mark.';
export const EXACT_PROGRESS_TOPIC_PREFIX = 'progress.';
export const KEY_TOPIC_PREFIX = 'kv.';
export const BATCH_TOPIC_PREFIX = 'batch.';

/**
 * Returns the topic of progress notifications for `prefix`, published only while it has
 * subscribers. Any other selector is treated as a prefix.
 */
export function progressTopic(prefix: Selector): ProgressTopic {
  return `${PROGRESS_TOPIC_PREFIX}${selectorText(prefix)}`;
}

/** Returns the topic of change batches for `selector`. */
export function batchTopic(selector: Selector): BatchTopic {
  return `${BATCH_TOPIC_PREFIX}${encodeSelector(selector)}`;
}

/** Returns the selector in a batch topic, or null if `topic` is not a valid batch topic. */
export function parseBatchTopic(topic: string): Selector | null {
  if (!topic.startsWith(BATCH_TOPIC_PREFIX)) return null;
  return decodeSelector(topic.slice(BATCH_TOPIC_PREFIX.length));
}

/**
 * Returns the topic of progress notifications for `selector` alone. Unlike `progressTopic`, it is
 * published only when the node's revision has advanced.
 */
export function exactProgressTopic(selector: Selector): ExactProgressTopic {
  return `${EXACT_PROGRESS_TOPIC_PREFIX}${encodeSelector(selector)}`;
}

/** Returns the selector in either kind of progress topic, or null for any other topic. */
export function parseProgressTopic(topic: string): Selector | null {
  if (topic.startsWith(PROGRESS_TOPIC_PREFIX)) return topic.slice(PROGRESS_TOPIC_PREFIX.length);
  if (!topic.startsWith(EXACT_PROGRESS_TOPIC_PREFIX)) return null;
  return decodeSelector(topic.slice(EXACT_PROGRESS_TOPIC_PREFIX.length));
}

/**
 * The fields of every event: its publisher, its time (ms since the epoch) and its sequence number.
 */
export type EventHeader = Inlined<{
  readonly node: NodeId;
  readonly at: number;
  readonly seq: number;
}>;

/** Returns the topic of changes to `key`. A subscription also matches all keys with that prefix. */
export function keyTopic(key: string): KeyTopic {
  return `${KEY_TOPIC_PREFIX}${key}`;
}

export function encodeEvent(event: EventHeader & Readonly<Record<string, unknown>>): Buffer {
  return packPortable(event);
}

export type DecodedEvent = {
  readonly topic: string;
  readonly event: EventHeader & Readonly<Record<string, unknown>>;
};

const EVENT_HEADER = is.struct<EventHeader>({ node: is.node, at: is.index, seq: is.index });

/** Decodes an event, or returns an error message. Values are decoded as by `unpack`. */
export function decodeEvent(topic: Uint8Array, body: Uint8Array): DecodedEvent | string {
  const event = unpackMap(body);
  if (typeof event === 'string') return event;
  const { node, at, seq } = event;
  const header = is.tryDecodeFields(EVENT_HEADER, new is.FieldReader([node, at, seq]));
  if (typeof header === 'string') return `invalid event: ${header}`;
  return { topic: Buffer.from(topic).toString('utf8'), event: event as DecodedEvent['event'] };
}

/**
 * Returns the event fields of a heartbeat. They include the sender's identity and a checksum,
 * because followers advance their commit index from them. The checksum omits `withoutLease`, whose
 * loss only makes a follower more cautious.
 */
export function createHeartbeatFields(
  { term, commit, round, withoutLease }: Message<'Heartbeat'>,
  { node, cluster, incarnation }: NodeIdentity,
) {
  const { index, term: commitTerm } = commit;
  const check = computeChecksum(cluster, [node, incarnation, term, round, index, commitTerm]);
  return {
    term,
    leader: node,
    round,
    commit: index,
    commitTerm,
    cluster,
    incarnation,
    check,
    ...(withoutLease && { withoutLease }),
  };
}

/** Computes the CRC-32 of the numbers, each as float64, followed by the cluster name. */
function computeChecksum(cluster: string, numbers: readonly number[]): number {
  const bytes = Buffer.concat([Buffer.alloc(numbers.length * 8), Buffer.from(cluster)]);
  for (const [i, number] of numbers.entries()) bytes.writeDoubleBE(number, i * 8);
  return checksum(bytes);
}

export type PeerHeartbeat = {
  readonly from: NodeId;
  readonly incarnation: number;
  readonly heartbeat: Message<'Heartbeat'>;
};

/**
 * Decodes and validates a heartbeat from another node of this cluster, or returns an error message.
 */
export function decodeHeartbeat(
  topic: Uint8Array,
  body: Uint8Array,
  identity: NodeIdentity,
): PeerHeartbeat | string {
  if (Buffer.compare(topic, HEARTBEAT_TOPIC_BYTES) !== 0) return 'the event is not a heartbeat';
  if (body.length > HEARTBEAT_BYTES_MAX) return `heartbeat is too large: ${body.length} bytes`;
  const event = unpackMap(body);
  if (typeof event === 'string') return `malformed heartbeat: ${event}`;
  const { cluster, leader, incarnation, term, round, commit, commitTerm, check } = event;
  if (cluster !== identity.cluster) {
    return `heartbeat is from cluster ${quote(cluster)}, expected ${quote(identity.cluster)}`;
  }
  const fields = [check, leader, incarnation, term, commit, commitTerm, round];
  if (event['withoutLease'] === true) fields.push(true);
  const decoded = is.tryDecodeFields(HEARTBEAT_EVENT, new is.FieldReader(fields));
  if (typeof decoded === 'string') return `invalid heartbeat: ${decoded}`;
  const from = decoded.leader;
  const heartbeat = { kind: 'Heartbeat', ...decoded.heartbeat } as const;
  if (from === identity.node) return `heartbeat is from node ${from}, which is this node's own ID`;
  const sender = { ...identity, node: from, incarnation: decoded.incarnation };
  if (check !== createHeartbeatFields(heartbeat, sender).check)
    return 'heartbeat checksum mismatch';
  return { from, incarnation: sender.incarnation, heartbeat };
}

const HEARTBEAT_EVENT = is.struct({
  check: is.u32,
  leader: is.node,
  incarnation: is.safeUint,
  heartbeat: HEARTBEAT_CODEC,
});
const HEARTBEAT_TOPIC_BYTES = Buffer.from(HEARTBEAT_TOPIC);
const HEARTBEAT_BYTES_MAX = 1024;
