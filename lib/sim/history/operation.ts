/** The fields of a reply, which may include `ok`. */
export type ReplyFields = { readonly [field: string]: unknown };

/**
 * The result of an operation as its client saw it. An error with outcome `unknown` is `unknown`.
 */
export type OperationResult =
  | { readonly kind: 'ok'; readonly reply: ReplyFields }
  | { readonly kind: 'rejected'; readonly code: string }
  | { readonly kind: 'unknown' };

/** One client request, from its call to its result. */
export type Operation<A = unknown> = {
  /** Unique within a run. It is stored in the log, so that each entry identifies its operation. */
  readonly id: number;
  /** The client, which has at most one operation in progress. */
  readonly client: number;
  /** The request. */
  readonly ask: A;
  /** Logical timestamps that order all calls and returns of a run. They are unique integers. */
  readonly calledAt: number;
  readonly returnedAt: number | null;
  readonly answer: OperationResult;
  /** The process that served a stale read. Its reads must be monotonic. */
  readonly servedBy?: string;
};

/** A committed log entry. `id` is null unless a client sent it, and `ask` unless it is a request. */
export type CommittedEntry<A = unknown> = {
  /** For a clock entry, the elapsed time that it records. */
  readonly clockMs?: number;
  /** For a clock entry, the wall clock of the leader, if it records that. */
  readonly wallMs?: number;
  /** @internal The end of the range that `wallMs` starts. */
  readonly latestWallMs?: number;
  /** For a configuration entry, the cluster ID from this entry on. */
  readonly history?: number;
  /** For a configuration entry, the cluster version from this entry on. */
  readonly version?: number;
  readonly index: number;
  readonly id: number | null;
  readonly ask: A | null;
};

/** In the simulator's own scenarios, a no-op entry can have the revision to which a restore skips. */
export type DecodedEntry<A = unknown> = CommittedEntry<A> & { readonly skipsToRev?: number };

/** The operations that clients observed in a run, and the committed log from index 1. */
export type History<A = unknown> = {
  readonly operations: readonly Operation<A>[];
  readonly committed: readonly CommittedEntry<A>[];
};

/** Formats a request like a command line: the operation followed by its arguments. */
export function formatRequest(request: unknown): string {
  if (typeof request !== 'object' || request === null) return JSON.stringify(request);
  const words = Object.entries(request).map(([name, argument]) => {
    const text = typeof argument === 'string' ? argument : JSON.stringify(argument);
    return name === 'op' || name === 'key' ? text : `${name}=${text}`;
  });
  return words.join(' ');
}

/**
 * A reference implementation of the state machine, against which `checkWitness` replays the log.
 * The real state machine must include `index` in each write reply, and `at`, the rev that was read,
 * in each read reply.
 */
export interface ReplayModel<A> {
  /** The number of state changes so far. Reads return the same results while it stays the same. */
  readonly rev: number;

  /** Returns the freshness that a read requires, or null for a write. */
  freshness(request: A): Freshness | null;

  /**
   * Applies an entry. Returns the reply without `ok`, or an error with `ok: false` and a `code`.
   */
  apply(request: A, index: number): ReplyFields;

  /** Advances log time, for a clock entry. */
  pass?(ms: number, wallMs?: number, latestWallMs?: number): unknown;

  /** Sets the cluster ID from this entry on. */
  begin?(history: number): void;

  /** Sets the cluster version from this entry on. */
  enable?(version: number): void;

  /**
   * Returns a test for the reply to a read whose result can change while `rev` stays the same, or
   * null for any other read. The test must hold after at least one entry with the rev that was read.
   */
  matcher?(request: A, reply: ReplyFields): (() => boolean) | null;

  /** Returns true if the request may be in the log more than once, as a retry in a session may. */
  mayRepeat?(request: A): boolean;

  /** Returns the reply to a read of the current state, without `ok`. */
  read(request: A): ReplyFields;
}

/**
 * The freshness that a read requires. A stale read may see any earlier state from rev `atLeast` on.
 */
export type Freshness = { readonly isStale: boolean; readonly atLeast: number };
