import type { Input } from './input.ts';
import type { Entry } from './log/entry.ts';
import type { Snapshot } from './log/snapshot.ts';
import { type Envelope, type Message, REQUIRES_SYNC } from './message.ts';
import { refreshStatus } from './state/build-status.ts';
import { durableCommitIndex, leaderOf, type RaftState } from './state/state.ts';
import type { RaftStatus } from './state/status.ts';
import { trimCache } from './trim-cache.ts';
import type { EntryId, HardState, Index, Millis, NodeId, Term } from './types.ts';

/**
 * Collects the output of one turn. Handlers add messages and results, and `build` derives the disk
 * write and the entries to apply from the state changes.
 *
 * Apart from `state`, every field is self-contained, so it stays valid no matter how late the
 * runtime acts on it.
 */
export class OutputBuilder {
  /** The live state, valid only until the next turn. Use `status` for a value that stays valid. */
  readonly state: RaftState;
  status: RaftStatus;
  /** The data to persist, or null if no persistent state changed. */
  write: LogWrite | null = null;
  /** The heartbeat to broadcast to all followers, if one is due. */
  heartbeat: Message<'Heartbeat'> | null = null;
  /** Messages that can be sent immediately. */
  readonly messages: Envelope[] = [];
  /** Messages that must not be sent until `write` and all earlier writes are durable. */
  readonly messagesAfterSync: Envelope[] = [];
  /** Proposals appended in this turn. `requestIds[i]` became the entry at index `first + i`. */
  readonly accepted: AcceptedProposals[] = [];
  /** Rejected requests. They will never take effect, unless the reason is `TransferUnknown`. */
  readonly rejected: RejectedRequests[] = [];
  /**
   * Completed membership changes: the configuration at `index` is committed and is not joint. A
   * node that was added as a voter is still a learner at this point, and is promoted once it has
   * caught up.
   */
  readonly reconfigured: { readonly requestId: number; readonly index: Index }[] = [];
  /** Completed leadership transfers, with the new leader and its term. */
  readonly transferred: (RequestIds & { readonly leader: NodeId; readonly term: Term })[] = [];
  /** Reads that can be served once the state machine has applied `index`. */
  readonly readable: (RequestIds & { readonly index: Index })[] = [];
  /** Entries that have become ready to apply, or null if there are none. */
  applyBatch: ApplyBatch | null = null;
  /**
   * Entries to read from disk for the follower `to`, starting at index `from`. The runtime responds
   * with `EntriesLoaded`.
   */
  readonly loads: { readonly to: NodeId; readonly from: Index; readonly bytesMax: number }[] = [];
  /** Snapshot transfer work for the runtime, in order. */
  readonly snapshotActions: SnapshotAction[] = [];
  /** The last entry that can be deleted from disk, if the log was compacted in this turn. */
  compact: EntryId | null = null;
  /** Protocol violations by peers, for the operator. The offending messages were not applied. */
  readonly protocolErrors: string[] = [];
  /** Followers that have lost entries they acknowledged. The runtime makes them exit. */
  readonly logRegressions: LogRegression[] = [];
  /** Conditions and automatic decisions that the operator should know about. */
  readonly warnings: string[] = [];
  /** The time of the next deadline. The runtime must run a turn then, even without other input. */
  wakeAt: Millis = 0;
  readonly #previousHardState: HardState;
  #installedSnapshot: Snapshot | null = null;

  constructor(state: RaftState) {
    this.state = state;
    this.status = state.status;
    this.#previousHardState = state.hard;
  }

  send(to: NodeId, message: Message): void {
    const queue = REQUIRES_SYNC[message.kind] ? this.messagesAfterSync : this.messages;
    queue.push({ from: this.state.id, to, message });
  }

  reject(requestIds: readonly number[], reason: RaftRejectionReason, detail?: string): void {
    if (requestIds.length === 0) return;
    const leader = leaderOf(this.state);
    this.rejected.push({ requestIds, reason, leader, ...(detail !== undefined && { detail }) });
  }

  reportProtocolError(message: string): void {
    this.protocolErrors.push(message);
  }

  /** Records that `snapshot` replaces the log and the state machine. */
  install(snapshot: Snapshot): void {
    this.#installedSnapshot = snapshot;
  }

  /** Completes the output at the end of the turn. */
  build(wakeAt: Millis): Output {
    const { state } = this;
    this.write = this.#buildWrite();
    this.applyBatch = this.#buildApplyBatch();
    state.status = refreshStatus(state);
    this.status = state.status;
    this.wakeAt = wakeAt;
    return this;
  }

  /** Derives the write from the state changes, so that no handler can forget to persist one. */
  #buildWrite(): LogWrite | null {
    const { state } = this;
    const { hard, log } = state;
    const { last, epoch } = log;
    const hardStateChanged = hard !== this.#previousHardState;
    const entries = log.takeUnwritten();
    const base = this.#installedSnapshot && log.base;
    if (!hardStateChanged && !base && entries.length === 0) return null;
    state.unpersistedSince ??= state.now;
    if (hardStateChanged) state.hardStateSince ??= state.now;
    const onPersisted = { kind: 'LogPersisted', term: hard.term, last: last.index, epoch } as const;
    const write = { hard: hardStateChanged ? hard : null, entries, onPersisted };
    return base ? { base, ...write } : write;
  }

  #buildApplyBatch(): ApplyBatch | null {
    const { state } = this;
    const upTo = durableCommitIndex(state);
    if (upTo <= state.applyingIndex) return null;
    const install = this.#installedSnapshot;
    const entries = state.log.cached(Math.max(state.applyingIndex, install?.index ?? 0) + 1, upTo);
    state.applyingIndex = upTo;
    trimCache(state);
    return { install, upTo, entries };
  }
}

/** Handles one kind of input (see step.ts). */
export type InputHandler<Kind extends Input['kind']> = (
  state: RaftState,
  input: Input<Kind>,
  out: OutputBuilder,
) => void;

/** Handles one kind of message, after `checkTerm` has accepted it. */
export type MessageHandler<Kind extends Message['kind']> = (
  state: RaftState,
  from: NodeId,
  m: Message<Kind>,
  out: OutputBuilder,
) => void;

type Method = (...args: never) => unknown;

/**
 * The read-only result of one turn, comparable to `Ready` in etcd: what the runtime must persist,
 * send, apply and report. See `OutputBuilder` for the fields.
 */
export type Output = {
  readonly [Key in keyof OutputBuilder as OutputBuilder[Key] extends Method
    ? never
    : Key]: OutputBuilder[Key] extends (infer Item)[] ? readonly Item[] : OutputBuilder[Key];
};

/**
 * Data that the runtime must persist. `entries` replace any stored entries at or after their first
 * index. If `base` is set, a durable snapshot replaces the whole stored log, which then continues
 * after `base`.
 */
export type LogWrite = {
  readonly base?: EntryId;
  /** The new term and vote, or null if neither has changed. */
  readonly hard: HardState | null;
  readonly entries: readonly Entry[];
  /**
   * The input to submit once this write is durable. It is created together with the write, because
   * the state will have changed by the time the write finishes.
   */
  readonly onPersisted: Input<'LogPersisted'>;
};

/** The requests that a result applies to, identified by the IDs that the runtime assigned. */
type RequestIds = { readonly requestIds: readonly number[] };

/** Proposals that were appended in `term`, at consecutive indexes starting at `first`. */
export type AcceptedProposals = RequestIds & { readonly first: Index; readonly term: Term };

/** A follower whose log no longer contains `ackedIndex`, which it had acknowledged. */
export type LogRegression = { readonly id: NodeId; readonly ackedIndex: Index };

export type RejectedRequests = RequestIds & {
  readonly reason: RaftRejectionReason;
  /** The leader that this node knew when it rejected the requests, or null. */
  readonly leader: NodeId | null;
  /** A more specific explanation than the default message for `reason`. */
  readonly detail?: string;
};

/** The reasons for rejecting a request, with the default message for each. */
export const REJECTION_MESSAGES = {
  NotLeader: 'this node is not the leader',
  Busy: 'the leader has reached its limit of uncommitted bytes; retry with backoff',
  Transferring: 'a leadership transfer is in progress; retry shortly',
  ConfigInProgress: 'another membership change is in progress; retry when it completes',
  QuorumBehind: 'the new configuration would need a node that is behind; retry later',
  BadChange: 'the membership change is invalid',
  NotAMember: 'leadership can only be transferred to another voter',
  NotReady:
    'the transfer target was unreachable or did not catch up in time; the leader is unchanged',
  TransferReplaced: 'the leadership transfer was replaced by a later one',
  TransferUnknown:
    'the transfer target was asked to start an election but is not known to have won; ' +
    'it may still become leader',
} as const;
export type RaftRejectionReason = keyof typeof REJECTION_MESSAGES;

/**
 * Entries that are ready to apply: everything up to `upTo` is committed and durable on this node.
 *
 * If `install` is set, the runtime first restores the state machine from that snapshot, skipping
 * any earlier entries that it has not applied yet. `entries` is the cached suffix of the range; the
 * runtime reads the rest from disk.
 */
export type ApplyBatch = {
  readonly install: Snapshot | null;
  readonly upTo: Index;
  readonly entries: readonly Entry[];
};

/**
 * A step in a snapshot transfer. The core chooses the sender and the receiver, and the runtime
 * moves the bytes.
 */
export type SnapshotAction =
  /**
   * Send `snapshot` to a follower, replacing any transfer in progress. `attempt` counts the
   * snapshots sent since the follower was last up to date.
   */
  | {
      readonly kind: 'send';
      readonly to: NodeId;
      readonly term: Term;
      readonly snapshot: Snapshot;
      readonly attempt: number;
    }
  /** Store a chunk from the current leader. */
  | { readonly kind: 'chunk'; readonly from: NodeId; readonly message: Message<'InstallSnapshot'> }
  /** Handle a follower's reply to a chunk. */
  | {
      readonly kind: 'reply';
      readonly from: NodeId;
      readonly message: Message<'InstallSnapshotReply'>;
    };
