export type KvExpectation = {
  readonly value?: unknown;
  readonly rev?: number;
  readonly absent?: true;
};
export type KvCondition = { readonly key: string; readonly expect: KvExpectation };

/** What a client asks of the key-value database. Every write of a run has another value, which so names its write. */
export type KvRequest = {
  readonly op: string;
  readonly key?: string;
  readonly value?: unknown;
  readonly expect?: KvExpectation;
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
  readonly limit?: number;
  readonly since?: number;
  readonly read?: 'linearizable' | 'lease' | 'stale';
  readonly atLeast?: number;
  readonly if?: readonly KvCondition[];
  readonly then?: readonly KvRequest[];
  readonly else?: readonly KvRequest[];
  readonly lease?: number;
  readonly ttl?: number;
  readonly session?: number;
  readonly seq?: number;
  readonly acked?: number;
};

/** Members of a reply by name; `ok` may be among them. */
export type ReplyFields = { readonly [field: string]: unknown };

/** How an operation ended for its client. A refusal with outcome `unknown` is `unknown` as well. */
export type OperationResult =
  | { readonly kind: 'ok'; readonly reply: ReplyFields }
  | { readonly kind: 'rejected'; readonly code: string }
  | { readonly kind: 'unknown' };

/** One request of one client, from its call to its answer. */
export type Operation<A = KvRequest> = {
  /** Unique in a run, and in the log: so an entry names its operation. */
  readonly id: number;
  /** Has one operation at a time. */
  readonly client: number;
  readonly ask: A;
  /** Places in the order of all events of a run: whole numbers, rising, none given twice. */
  readonly calledAt: number;
  readonly returnedAt: number | null;
  readonly answer: OperationResult;
  /** One node in one of its lives: its stale reads must not go back in time. */
  readonly servedBy?: string;
};

/** An entry of the log of a run. `id` and `ask` are null for what no client asked. */
export type CommittedEntry<A = KvRequest> = {
  /** How much time has passed, by a clock entry. */
  readonly clockMs?: number;
  /** Of a configuration: which history of the cluster this is from here on. */
  readonly history?: number;
  readonly index: number;
  readonly id: number | null;
  readonly ask: A | null;
};

/** All that clients saw of a run, and what was committed in it, by index from 1. */
export type History<A = KvRequest> = {
  readonly operations: readonly Operation<A>[];
  readonly committed: readonly CommittedEntry<A>[];
};

/** What is asked, as a person would type it: the operation, then its arguments. */
export function formatRequest(request: unknown): string {
  if (typeof request !== 'object' || request === null) return JSON.stringify(request);
  const words = Object.entries(request).map(([name, argument]) => {
    const text = typeof argument === 'string' ? argument : JSON.stringify(argument);
    return name === 'op' || name === 'key' ? text : `${name}=${text}`;
  });
  return words.join(' ');
}

/**
 * A state machine as a history is checked against it: the simplest program that does what the one under test
 * must do. That one's replies must tell `index`, of a write, and `at`, of a read: the rev of the state it saw.
 */
export interface ReplayModel<A> {
  /** Counts the changes of the state. As long as it stays the same, so does every answer. */
  readonly rev: number;

  /** Null for a write; for a read, how fresh what it sees must be. */
  freshness(request: A): Freshness | null;

  /** Carries out an entry. @returns the reply but for `ok`, or a refusal with `ok: false` and its `code`. */
  apply(request: A, index: number): ReplyFields;

  pass?(ms: number): unknown;

  /** The cluster has this history from here on. */
  begin?(history: number): void;

  /** Whether a request may be in the log more than once, as it is in a session. */
  mayRepeat?(request: A): boolean;

  /** @returns the reply to a read of the state as it is, but for `ok`. */
  read(request: A): ReplyFields;
}

/** A stale read may see any state of the past, but none before the rev `atLeast`. */
export type Freshness = { readonly isStale: boolean; readonly atLeast: number };
