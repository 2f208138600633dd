import type { Configuration, Index, NodeId, Term } from '../raft/types.ts';
import type { LogFields, LogLevel } from '../util/logger.ts';

/** What nodes tell live pages (lib/page), while one is open. Nodes may be of several versions. */
export const PAGE = 'page.';
export const PAST = `${PAGE}past.`;
export type PastTopic = `page.past.${string}`;

/** How a node is, several times a second while something changes. */
export type Report = {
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
  readonly others: readonly ReportedFollower[];
  readonly logBytes: number;
  /** What it has done since its start; null where nobody counts. */
  readonly work: Work | null;
};

/** How many took how long: one number for each step of `bounds` (in seconds), and one for those beyond. */
export type Work = Readonly<Record<'bounds' | 'writes' | 'reads' | 'syncs', readonly number[]>>;

/** Null for what a new leader does not know yet. */
export type ReportedFollower = readonly [id: NodeId, lacks: number | null, delayMs: number | null];

/** What happened at a node since the last time, or all that it remembers. */
export type News = {
  readonly happenings: readonly Happening[];
  readonly letters: readonly Letter[];
};

/** What is known of the past of a node: each thing once, however often it was told. */
export type Past = {
  readonly happenings: Map<number, Happening>;
  readonly letters: Map<string, Letter>;
};

/** Adds what is new; `max` happenings and as many letters are kept, the newest. */
export function addNews(past: Past, { happenings, letters }: News, max: number): void {
  for (const happening of happenings) past.happenings.set(happening[0], happening);
  for (const letter of letters) past.letters.set(letter.join(), letter);
  forgetOldest(past.happenings, max);
  forgetOldest(past.letters, max);
}

function forgetOldest(known: Map<unknown, unknown>, max: number): void {
  for (const name of known.keys()) {
    if (known.size <= max) return;
    known.delete(name);
  }
}

/**
 * One line of the log of a node (lib/util/log-messages.ts has the words). Its number never comes again.
 */
export type Happening = readonly [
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
export type Letter = readonly [
  at: number,
  way: 'to' | 'from',
  peer: NodeId,
  kind: LetterKind,
  term: Term,
  detail: number,
];

export type LetterKind =
  | 'PreVote'
  | 'PreVoteReply'
  | 'RequestVote'
  | 'RequestVoteReply'
  | 'TimeoutNow'
  | 'Heartbeat';

/** Which keys a page looks at: those that begin so, and one of them with its versions. */
export type Looking = { readonly prefix: string; readonly key: string | null };

export type KeysSeen =
  | {
      readonly prefix: string;
      readonly keys: readonly (readonly [key: string, rev: number, value: string])[];
      readonly more: boolean;
      readonly chosen: KeySeen | null;
      /** Of that key, the oldest first, as far back as they are kept. */
      readonly versions: readonly Version[];
    }
  | { readonly problem: string };

export type KeySeen =
  | { readonly key: string; readonly found: false }
  | {
      readonly key: string;
      readonly found: true;
      readonly value: string;
      readonly rev: number;
      readonly created: number;
      readonly version: number;
    };

export type Version = readonly [rev: number, value: string | null];

export type Message =
  | { readonly hello: Hello }
  | { readonly node: NodeId; readonly report: Report }
  | { readonly node: NodeId; readonly news: News };

export type Hello = {
  readonly node: NodeId;
  readonly cluster: string;
  readonly version: string;
  /** False if it is shown no keys; and how to see them. */
  readonly seesKeys: boolean;
};
