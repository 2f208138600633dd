import type { Configuration, Index, NodeId, Term } from '../raft/types.ts';
import type { LogFields, LogLevel } from '../util/logger.ts';

/** What nodes tell live pages (lib/page), while one is open. Nodes may be of several versions. */
export const DASHBOARD_TOPIC_PREFIX = 'page.';
export const BACKLOG_TOPIC_PREFIX = `${DASHBOARD_TOPIC_PREFIX}past.`;
export type BacklogTopic = `page.past.${string}`;

/** How a node is, several times a second while something changes. */
export type NodeReport = {
  /** When it was started, in ms since the epoch: tells runs of a node apart. */
  readonly run: number;
  readonly version: string;
  /** Where its own page is; null if it has none. */
  readonly http: string | null;
  readonly role: 'follower' | 'precandidate' | 'candidate' | 'leader';
  readonly term: Term;
  readonly leader: NodeId | null;
  readonly first: Index;
  readonly commit: Index;
  readonly applied: Index;
  readonly last: Index;
  readonly members: Pick<Configuration, 'voters' | 'outgoing' | 'learners'> & {
    readonly index: Index;
  };
  readonly links: readonly NodeId[];
  /** Of a leader: what each other node lacks of its log at this moment, and how long an answer takes, in ms. */
  readonly others: readonly FollowerReport[];
  readonly logBytes: number;
  /** What it has done since its start; null where nobody counts. */
  readonly work: LatencyHistograms | null;
};

/** How many took how long: one number for each step of `bounds` (in seconds), and one for those beyond. */
export type LatencyHistograms = Readonly<
  Record<'bounds' | 'writes' | 'reads' | 'syncs', readonly number[]>
>;

/** Null for what a new leader does not know yet. */
export type FollowerReport = readonly [id: NodeId, lacks: number | null, delayMs: number | null];

/** What happened at a node since the last time, or all that it remembers. */
export type TimelineUpdate = {
  readonly happenings: readonly LogEvent[];
  readonly letters: readonly TracedMessage[];
};

/** What is known of the past of a node: each thing once, however often it was told. */
export type NodeTimeline = {
  readonly happenings: Map<number, LogEvent>;
  readonly letters: Map<string, TracedMessage>;
};

/** Adds what is new; `max` happenings and as many letters are kept, the newest. */
export function addToTimeline(
  timeline: NodeTimeline,
  { happenings, letters }: TimelineUpdate,
  max: number,
): void {
  for (const event of happenings) timeline.happenings.set(event[0], event);
  for (const message of letters) timeline.letters.set(message.join(), message);
  evictOldest(timeline.happenings, max);
  evictOldest(timeline.letters, max);
}

function evictOldest(entries: Map<unknown, unknown>, max: number): void {
  for (const name of entries.keys()) {
    if (entries.size <= max) return;
    entries.delete(name);
  }
}

/**
 * One line of the log of a node (lib/util/log-messages.ts has the words). Its number never comes again.
 */
export type LogEvent = readonly [
  number: number,
  at: number,
  level: LogLevel,
  event: string,
  fields: LogFields,
];

/**
 * A message of an election, or a beat near one, with the node at the other side (0 for all).
 * `detail` says whether a vote was given, and the number of a beat.
 */
export type TracedMessage = readonly [
  at: number,
  way: 'to' | 'from',
  peer: NodeId,
  kind: TracedMessageKind,
  term: Term,
  detail: number,
];

export type TracedMessageKind =
  | 'PreVote'
  | 'PreVoteReply'
  | 'RequestVote'
  | 'RequestVoteReply'
  | 'TimeoutNow'
  | 'Heartbeat';

/** Which keys a page looks at: those that begin so, and one of them with its versions. */
export type KeyQuery = { readonly prefix: string; readonly key: string | null };

export type KeyListing =
  | {
      readonly prefix: string;
      readonly keys: readonly (readonly [key: string, rev: number, value: string])[];
      readonly more: boolean;
      readonly chosen: KeyDetails | null;
      /** Of that key, the oldest first, as far back as they are kept. */
      readonly versions: readonly KeyVersion[];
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

export type KeyVersion = readonly [rev: number, value: string | null];

export type DashboardMessage =
  | { readonly hello: DashboardHello }
  | { readonly node: NodeId; readonly report: NodeReport }
  | { readonly node: NodeId; readonly news: TimelineUpdate };

export type DashboardHello = {
  readonly node: NodeId;
  readonly cluster: string;
  readonly version: string;
  /** False if it is shown no keys; and how to see them. */
  readonly seesKeys: boolean;
};
