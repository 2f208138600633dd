import type { Entry, Payloads } from './log/entry.ts';
import type { Snapshot } from './log/snapshot.ts';
import type { MembershipChange } from './membership/change.ts';
import type { Message } from './message.ts';
import type { Index, Millis, NodeId, Term } from './types.ts';

/** Everything that can happen to a server. Names are past participles: it has happened. */
type Inputs = {
  /** Time passed; deadlines are looked at in every turn, this one just makes a turn. */
  Tick: unknown;
  /** A peer said something. The shell has checked that the envelope is from a peer and for us. */
  Received: { from: NodeId; message: Message };
  /** Commands to be appended. They are accepted together or refused together. */
  Proposed: { proposals: readonly Proposal[] };
  /**
   * Linearizable reads need an index (thesis §6.4). `byLease`: they trust clocks, so no round is needed if the
   * leader has a lease (§6.4.1).
   */
  ReadIndexRequested: { requestIds: readonly number[]; byLease?: true };
  /** Something ends by log time about now (log-clock.ts). */
  ExpiryDue: unknown;
  /** Another server should lead (thesis §3.10). `to`: null for the first that is ready. */
  TransferRequested: { requestId: number; to: NodeId | null };
  /**
   * A write is durable. Made together with the write, so it cannot speak of a later state: `term` is the one that
   * the write carried, or that was durable before it, `last` the last index that it covered, and `epoch` that of the
   * log when it was decided; a log that was rewritten ignores older ones.
   */
  LogPersisted: { term: Term; last: Index; epoch: number };
  /** Entries that were no longer in memory, read back from the log on disk for a follower. */
  EntriesLoaded: { to: NodeId; entries: readonly Entry[] };
  /** Mail to a peer was not taken: its link is down or full. */
  Unreachable: { peer: NodeId };
  /**
   * This server has taken a snapshot of its own state machine; the file is durable. Of the entries before it those
   * up to `outgrown` are more than the disk is to keep; none if left out.
   */
  SnapshotCreated: { snapshot: Snapshot; retentionIndex?: Index };
  /** The snapshot of a leader is here: every byte of it is checked and durable, none is in use yet. */
  SnapshotReceived: { snapshot: Snapshot };
  /** The transfer of a snapshot, decided in `term`, has ended: `to` has all of it, or the file could not be sent. */
  SnapshotSendFinished: { to: NodeId; term: Term; index: Index; ok: boolean };
  /**
   * Who takes part shall change, by all of `changes` as one step. The answer is a `reconfigured` or a
   * `refused` of the outcome. None comes if this server stops leading first: then whoever asked
   * cannot know, and looks at the configuration that there is then.
   */
  ReconfigureRequested: { requestId: number; changes: readonly MembershipChange[] };
};

/** Any of these, or one: `Input<'Received'>`. */
export type Input<Kind extends keyof Inputs = keyof Inputs> = {
  [K in Kind]: { readonly kind: K } & Readonly<Inputs[K]>;
}[Kind];

/**
 * One command, or several side by side. `token` is the shell's name for the request, and those behind it go by the
 * numbers that follow; the core only hands them back. What is `timed` begins or prolongs the life of something that
 * ends by log time (log-clock.ts).
 */
export type Proposal = Payloads & { readonly requestId: number; readonly timed?: boolean };

/** What arrived during one trip round the event loop, with one reading of the clock. */
export type Turn = { readonly now: Millis; readonly inputs: readonly Input[] };
