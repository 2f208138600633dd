import type { Entry, Payloads } from './log/entry.ts';
import type { Snapshot } from './log/snapshot.ts';
import type { MembershipChange } from './membership/change.ts';
import type { Message } from './message.ts';
import type { EntryCost, LogRoom } from './state/capacity.ts';
import type { Index, Millis, NodeId, Term } from './types.ts';

/** The events that drive the Raft state machine, with their fields, by kind. */
type Inputs = {
  /**
   * Time has passed. Every turn (call of `step`) checks the timeouts, so this input only needs to
   * cause one.
   */
  Tick: unknown;
  /**
   * A message arrived from a peer. The runtime has already verified its sender and recipient. While the
   * room for the log is limited, it adds the `costs` of the entries.
   */
  Received: { from: NodeId; message: Message; costs?: readonly EntryCost[] };
  /** Clients proposed commands. They are accepted or rejected as a group. */
  Proposed: { proposals: readonly Proposal[] };
  /**
   * Linearizable reads need a read index (thesis §6.4). With `byLease`, a leader that holds a lease
   * skips the heartbeat round. Leases rely on bounded clock drift (thesis §6.4.1).
   */
  ReadIndexRequested: { requestIds: readonly number[]; byLease?: true };
  /**
   * A TTL is about to expire, so the leader should advance log time (see log-clock.ts). An
   * application's tests add `skipMs` to the time that has really passed. The entry records
   * the wall clock, if it is given: from cluster version 11 by `wallOffsets`, which are relative
   * to the monotonic clock, and before that as `wallMs`.
   */
  ExpiryDue: {
    skipMs?: number;
    wallMs?: number;
    wallOffsets?: { readonly earliest: number; readonly latest: number };
  };
  /**
   * A client requested a leadership transfer (thesis §3.10). If `to` is null, the target is the
   * first voter that is ready.
   */
  TransferRequested: { requestId: number; to: NodeId | null };
  /**
   * A write has become durable. This input is created together with the write
   * (`LogWrite.onPersisted`), so its fields describe the state at that time.
   *
   * - `term` is the current term at the time of the write.
   * - `last` is the last index that the write covers.
   * - `epoch` is `Log.epoch`, which counts log truncations. If it has changed since the write,
   *   `last` is ignored.
   */
  LogPersisted: { term: Term; last: Index; epoch: number };
  /** Entries that were no longer cached have been read from disk for the follower `to`. */
  EntriesLoaded: { to: NodeId; entries: readonly Entry[] };
  /** A message to `peer` could not be sent because its connection is down or its queue is full. */
  Unreachable: { peer: NodeId };
  /** The connection on which this node sends to `peer` was established or closed. */
  LinkChanged: { peer: NodeId; up: boolean };
  /** The process of `peer` has started or stopped answering pings (see busy-peers.ts). */
  PingChanged: { peer: NodeId; up: boolean };
  /** `peer` has announced that it is not the leader of `term`. */
  PeerSteppedDown: { peer: NodeId; term: Term };
  /** The room for the log has changed. It is null while it is ample (see log-room.ts). */
  RoomChanged: { room: LogRoom | null };
  /** This node has applied its log up to `index`, and still has disk space (see learner.ts). */
  ReadyIndexChanged: { index: Index };
  /**
   * This node has durably stored a snapshot of its own state machine. If `retentionIndex` is given,
   * the log must be compacted up to that index to stay within its size limit. Up to `limitIndex`,
   * that holds even for the entries that a follower needs after its snapshot.
   */
  SnapshotCreated: { snapshot: Snapshot; retentionIndex?: Index; limitIndex?: Index };
  /** A complete snapshot has been received, verified and stored durably, but not yet installed. */
  SnapshotReceived: { snapshot: Snapshot };
  /**
   * The runtime has stopped sending the snapshot at `index`, which it started to send in `term`.
   * `ok` is true if the follower `to` received the whole snapshot.
   */
  SnapshotSendFinished: { to: NodeId; term: Term; index: Index; ok: boolean };
  /**
   * A client requested that all `changes` be applied to the membership atomically. The result
   * appears in `Output.reconfigured` or `Output.rejected`. If this node loses leadership first,
   * there is no result, and the client must read the configuration to find out what happened.
   *
   * With `minIndex`, the voters change only if a quorum of the new ones has stored that entry.
   */
  ReconfigureRequested: {
    requestId: number;
    changes: readonly MembershipChange[];
    minIndex?: Index;
  };
};

/** Any input, or an input of one kind, such as `Input<'Received'>`. */
export type Input<Kind extends keyof Inputs = keyof Inputs> = {
  [K in Kind]: { readonly kind: K } & Readonly<Inputs[K]>;
}[Kind];

/**
 * One command, or several packed into one buffer. `requestId` identifies the first command, and the
 * others have consecutive IDs; the core only passes them back to the runtime. `timed` marks
 * commands that start or renew a TTL and therefore need an accurate log time (see log-clock.ts).
 */
export type Proposal = Payloads & { readonly requestId: number; readonly timed?: boolean };

/** The inputs that arrived during one event loop iteration, with one reading of the clock. */
export type Turn = { readonly now: Millis; readonly inputs: readonly Input[] };
