import type { Entry } from './log/entry.ts';
import type { Snapshot } from './log/snapshot.ts';
import type { EntryId, Index, NodeId, Term } from './types.ts';

/**
 * The Raft messages and their fields, by kind. Every message also carries a term. RequestVote and
 * AppendEntries are the RPCs of the thesis (figure 3.1), with each reply as a separate message.
 */
type Messages = {
  /**
   * Asks whether the receiver would vote for the sender in `term`, the sender's next term (§9.6).
   */
  PreVote: { last: EntryId };
  /** A grant carries the requested term, and a rejection carries the voter's own term. */
  PreVoteReply: { granted: boolean };

  /**
   * `isTransfer` marks an election that the leader requested, which overrides leader stickiness
   * (§3.10, §4.2.3).
   */
  RequestVote: { last: EntryId; isTransfer?: true };
  RequestVoteReply: { granted: boolean };

  /**
   * `entries` directly follow `prev`. A message without entries checks whether the follower has
   * `prev`, and passes on the commit index.
   */
  AppendEntries: { prev: EntryId; entries: readonly Entry[]; commit: Index };
  /**
   * - `matched`: the follower has durably stored the leader's log up to `index`. A learner sets
   *   `notReady` if it cannot serve that far yet, so that the reply does not lead to its promotion.
   * - `conflict`: the follower does not have the request's `prev` entry, whose index is `rejected`.
   *   `hint` is the last entry that the two logs may have in common.
   */
  AppendEntriesReply:
    | { result: 'matched'; index: Index; notReady?: true }
    | { result: 'conflict'; rejected: Index; hint: EntryId };

  /**
   * Maintains leadership. One heartbeat is broadcast to all followers over a PUB socket, so
   * `commit` is an entry ID instead of an index: a follower may commit up to it only if it has that
   * entry.
   *
   * `round` numbers the heartbeats of a term. A reply to round n proves that the follower still
   * accepted this leader after round n started (§6.4).
   *
   * A reply also grants the leader a lease, unless the heartbeat has `withoutLease`. The flag waives
   * the lease instead of requesting it, so that its absence is safe with leaders of any version.
   */
  Heartbeat: { commit: EntryId; round: number; withoutLease?: true };
  /** Acknowledges a round but no entries. `last` lets the leader detect lost messages. */
  HeartbeatReply: { round: number; last: EntryId };

  /**
   * Carries the chunk of the snapshot file that starts at `offset` (figure 5.3). An empty chunk
   * asks how much the follower already has. The core only checks the term and passes the chunk to
   * the runtime.
   */
  InstallSnapshot: { snapshot: Snapshot; offset: number; chunk: Uint8Array };
  /**
   * Reports that the follower has `offset` bytes of the snapshot with this `index` and `checksum`,
   * and that the leader may send up to byte offset `granted` (flow control). A follower without
   * disk space grants nothing beyond `offset`.
   *
   * - `continue`: the leader should keep sending.
   * - `resume`: a chunk was out of order, so the leader must go back to `offset`.
   * - `complete`: the whole file is verified and durable.
   *
   * This reply never advances the match index; only an AppendEntriesReply does. `repliedAt` is the
   * time on the follower's monotonic clock, which only the runtime uses.
   */
  InstallSnapshotReply: {
    index: Index;
    checksum: number;
    offset: number;
    granted: number;
    result: 'continue' | 'resume' | 'complete';
    repliedAt?: number;
  };

  /**
   * Makes the target of a leadership transfer start an election immediately (§3.10). A slow leader
   * adds the number of consecutive `handOvers`, including this one (see slow-leader.ts).
   */
  TimeoutNow: { handOvers?: number };
};

/** Any Raft message, or a message of one kind, such as `Message<'Heartbeat'>`. */
export type Message<Kind extends keyof Messages = keyof Messages> = {
  [K in Kind]: { readonly kind: K; readonly term: Term } & Readonly<Messages[K]>;
}[Kind];

/** A message with its sender and recipient. Sending it requires no access to the Raft state. */
export type Envelope = { readonly from: NodeId; readonly to: NodeId; readonly message: Message };

/**
 * Specifies which messages must wait until the write of their turn is durable. Votes and
 * acknowledgements must, because the sender has to remember them after a crash (thesis §3.8).
 *
 * All other messages are sent immediately. A leader may even send entries before it has stored
 * them, as long as it does not count itself toward their quorum (thesis §10.2.1).
 */
export const REQUIRES_SYNC = {
  PreVote: false, // A pre-vote changes no persistent state.
  PreVoteReply: false,
  RequestVote: true, // The candidate has voted for itself.
  RequestVoteReply: true,
  AppendEntries: false,
  AppendEntriesReply: true,
  Heartbeat: false,
  HeartbeatReply: false, // It acknowledges the leader, not any entries.
  InstallSnapshot: false, // A snapshot contains only committed entries.
  InstallSnapshotReply: false, // A separate AppendEntriesReply acknowledges the log.
  TimeoutNow: false,
} as const satisfies Record<Message['kind'], boolean>;
