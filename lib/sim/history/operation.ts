export type Expect = { readonly value?: unknown; readonly rev?: number; readonly absent?: true };
export type Condition = { readonly key: string; readonly expect: Expect };

/** What a client asks of the key-value database. Every write of a run has another value, which so names its write. */
export type Ask = {
  readonly op: string;
  readonly key?: string;
  readonly value?: unknown;
  readonly expect?: Expect;
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
  readonly limit?: number;
  readonly since?: number;
  readonly read?: 'linearizable' | 'lease' | 'stale';
  readonly atLeast?: number;
  readonly if?: readonly Condition[];
  readonly then?: readonly Ask[];
  readonly else?: readonly Ask[];
  readonly lease?: number;
  readonly ttl?: number;
  readonly session?: number;
  readonly seq?: number;
  readonly acked?: number;
};

/** Members of a reply by name; `ok` may be among them. */
export type Members = { readonly [member: string]: unknown };

/** How an operation ended for its client. A refusal with outcome `unknown` is `unknown` as well. */
export type Answer =
  | { readonly kind: 'ok'; readonly reply: Members }
  | { readonly kind: 'rejected'; readonly code: string }
  | { readonly kind: 'unknown' };

/** One request of one client, from its call to its answer. */
export type Operation<A = Ask> = {
  /** Unique in a run, and in the log: so an entry names its operation. */
  readonly id: number;
  /** Has one operation at a time. */
  readonly client: number;
  readonly ask: A;
  /** Places in the order of all events of a run: whole numbers, rising, none given twice. */
  readonly calledAt: number;
  readonly returnedAt: number | null;
  readonly answer: Answer;
  /** One node in one of its lives: its stale reads must not go back in time. */
  readonly servedBy?: string;
};

/** An entry of the log of a run. `id` and `ask` are null for what no client asked. */
export type Committed<A = Ask> = {
  /** How much time has passed, by a clock entry. */
  readonly clockMs?: number;
  /** Of a configuration: which history of the cluster this is from here on. */
  readonly history?: number;
  readonly index: number;
  readonly id: number | null;
  readonly ask: A | null;
};

/** All that clients saw of a run, and what was committed in it, by index from 1. */
export type History<A = Ask> = {
  readonly operations: readonly Operation<A>[];
  readonly committed: readonly Committed<A>[];
};

/** What is asked, as a person would type it: the operation, then its arguments. */
export function tellAsk(ask: unknown): string {
  if (typeof ask !== 'object' || ask === null) return JSON.stringify(ask);
  const words = Object.entries(ask).map(([name, argument]) => {
    const text = typeof argument === 'string' ? argument : JSON.stringify(argument);
    return name === 'op' || name === 'key' ? text : `${name}=${text}`;
  });
  return words.join(' ');
}

/**
 * A state machine as a history is checked against it: the simplest program that does what the one under test
 * must do. That one's replies must tell `index`, of a write, and `at`, of a read: the rev of the state it saw.
 */
export interface Replay<A> {
  /** Counts the changes of the state. As long as it stays the same, so does every answer. */
  readonly rev: number;

  /** Null for a write; for a read, how fresh what it sees must be. */
  freshness(ask: A): Freshness | null;

  /** Carries out an entry. @returns the reply but for `ok`, or a refusal with `ok: false` and its `code`. */
  apply(ask: A, index: number): Members;

  pass?(ms: number): unknown;

  /** The cluster has this history from here on. */
  begin?(history: number): void;

  /** Whether a request may be in the log more than once, as it is in a session. */
  mayRepeat?(ask: A): boolean;

  /** @returns the reply to a read of the state as it is, but for `ok`. */
  read(ask: A): Members;
}

/** A stale read may see any state of the past, but none before the rev `atLeast`. */
export type Freshness = { readonly isStale: boolean; readonly atLeast: number };
