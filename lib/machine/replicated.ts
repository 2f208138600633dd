import type { EntryId, Index, Term } from '../raft/types.ts';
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
 * store it as it is, so a change to its fields needs a new snapshot format (snapshot.ts). Older
 * releases copy a field that they do not know into their own snapshots, unchanged.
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
  /** A running checksum of the outcomes of the commands after the entry at `sumStart`. */
  outcomeSum: number;
  sumStart: Index;
  /** Equal to `index`, unless a release that does not know this field wrote the snapshot. */
  sumEnd: Index;
  readonly sessions: Map<number, MachineSession>;
  /** The outcomes by idempotency key, in the order in which they expire. */
  readonly once: Map<string, StoredOutcome & { readonly expiresAt: number }>;
  /** The due time of each timer. */
  readonly timers: Map<string, number>;
};

export function createBookkeeping(name: string): Bookkeeping {
  const counters = { index: 0, term: 0, rev: 0, version: 0, clusterId: 0, now: 0 };
  const sum = { outcomeSum: 0, sumStart: 0, sumEnd: 0 };
  return { name, ...counters, ...sum, sessions: new Map(), once: new Map(), timers: new Map() };
}

/**
 * Moves to the entry that is about to be applied. Nodes whose checksums restarted at different
 * snapshots restart them again after each power of two, which makes them comparable.
 */
export function advanceTo(bookkeeping: Bookkeeping, { index, term }: EntryId): void {
  const { sumStart, sumEnd } = bookkeeping;
  if (sumStart > 0 && sumEnd === 2 ** Math.round(Math.log2(sumEnd))) restartSum(bookkeeping);
  bookkeeping.index = bookkeeping.sumEnd = index;
  bookkeeping.term = term;
}

export function restartSum(bookkeeping: Bookkeeping): void {
  bookkeeping.outcomeSum = 0;
  bookkeeping.sumStart = bookkeeping.sumEnd = bookkeeping.index;
}
