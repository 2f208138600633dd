import type { Index, Term } from '../raft/types.ts';
import type { Outcome } from './messages.ts';

/** The outcome of a command, and the index of the entry that ran it. */
export type StoredOutcome = Outcome & { readonly index: Index };

export type MachineSession = {
  readonly ttlMs: number;
  expiresAt: number;
  /** The outcomes up to this `seq` have been discarded. */
  floor: number;
  readonly outcomes: Map<number, StoredOutcome>;
};

/**
 * Everything that is replicated besides the application's state. It is plain data, and snapshots
 * store it as it is, so a change to its fields needs a new snapshot format (snapshot.ts).
 */
export type Bookkeeping = {
  readonly name: string;
  index: Index;
  term: Term;
  /** The number of commands and timers that have run. */
  rev: number;
  /** The machine version in effect, or 0 until the initial state has been logged. */
  version: number;
  /** 0 until the cluster has an ID. */
  clusterId: number;
  /** Log time in milliseconds. */
  now: number;
  /** A running checksum of the outcomes of all commands. */
  outcomeSum: number;
  readonly sessions: Map<number, MachineSession>;
  /** The outcomes by idempotency key, in the order in which they expire. */
  readonly once: Map<string, StoredOutcome & { readonly expiresAt: number }>;
  /** The due time of each timer. */
  readonly timers: Map<string, number>;
};

export function createBookkeeping(name: string): Bookkeeping {
  const counters = { index: 0, term: 0, rev: 0, version: 0, clusterId: 0, now: 0, outcomeSum: 0 };
  return { name, ...counters, sessions: new Map(), once: new Map(), timers: new Map() };
}
