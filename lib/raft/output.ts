import type { Input } from './input.ts';
import type { Entry } from './log/entry.ts';
import type { Snapshot } from './log/snapshot.ts';
import { type Envelope, type Message, REQUIRES_SYNC } from './message.ts';
import { refreshStatus } from './state/build-status.ts';
import { durableCommitIndex, leaderOf, type RaftState } from './state/state.ts';
import type { RaftStatus } from './state/status.ts';
import type { EntryId, HardState, Index, Millis, NodeId, Term } from './types.ts';

/**
 * What one turn decides: the handlers add to it, and `settle` derives the rest from what they changed.
 * Every part is a closed value: whatever it needs from the state was copied when it was decided, so it
 * stays true however late it is carried out.
 */
export class OutputBuilder {
  /** The live state, valid only until the next turn. Use `view` for a value that stays valid. */
  readonly state: RaftState;
  status: RaftStatus;
  /** Null when nothing that must survive a crash has changed. */
  write: LogWrite | null = null;
  /** The beat to publish to everybody at once, if one is due. */
  heartbeat: Message<'Heartbeat'> | null = null;
  /** Mail that may leave at once. */
  readonly messages: Envelope[] = [];
  /** Mail that rests on `write`, and on every write before it. */
  readonly messagesAfterSync: Envelope[] = [];
  /** Proposals that became entries in this turn: `tokens[i]` the entry `first + i` of `term`. */
  readonly accepted: AcceptedProposals[] = [];
  /** What this server did not take. But for `TransferUnknown` it had no effect and never will. */
  readonly rejected: RejectedRequests[] = [];
  /**
   * Changes of who takes part that are complete: the configuration of the entry `index` is committed, and no
   * joint one is left. Who was added as a voter is a learner by then, and votes once it has caught up.
   */
  readonly reconfigured: { readonly requestId: number; readonly index: Index }[] = [];
  /** Transfers that are done: `leader` leads `term`. */
  readonly transferred: (RequestIds & { readonly leader: NodeId; readonly term: Term })[] = [];
  /** Reads that may be served as soon as `index` is applied. */
  readonly readable: (RequestIds & { readonly index: Index })[] = [];
  /** Entries that have become safe to apply, or null. */
  applyBatch: ApplyBatch | null = null;
  /** Entries to read back from the log on disk; the answer is a `Loaded`. */
  readonly loads: { readonly to: NodeId; readonly from: Index; readonly bytesMax: number }[] = [];
  /** What is to be done about snapshots on their way between servers, in order. */
  readonly snapshotActions: SnapshotAction[] = [];
  /** Entries up to this one may go from the disk: a snapshot stands for them. Or null. */
  compact: EntryId | null = null;
  /** What should never happen but did, from outside: for the operator. Nothing was changed by it. */
  readonly protocolErrors: string[] = [];
  /** Followers that do not hold the entry at `owed`, which they had acknowledged: they must end. */
  readonly logRegressions: LogRegression[] = [];
  /** What this server did by itself that an operator should know of. */
  readonly warnings: string[] = [];
  /** When the next deadline falls. A turn at or after it will see to it. */
  wakeAt: Millis = 0;
  readonly #previousHardState: HardState;
  #installed: Snapshot | null = null;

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

  /** The log and the state machine begin anew with `snapshot`. */
  install(snapshot: Snapshot): void {
    this.#installed = snapshot;
  }

  build(wakeAt: Millis): Output {
    const { state } = this;
    this.write = this.#buildWrite();
    this.applyBatch = this.#buildApplyBatch();
    state.status = refreshStatus(state);
    this.status = state.status;
    this.wakeAt = wakeAt;
    return this;
  }

  /** Persistence is derived by comparison, so no handler can forget it. */
  #buildWrite(): LogWrite | null {
    const { state } = this;
    const { hard, log } = state;
    const { last, epoch } = log;
    const hardStateChanged = hard !== this.#previousHardState;
    const entries = log.takeUnwritten();
    const base = this.#installed && log.base;
    if (!hardStateChanged && !base && entries.length === 0) return null;
    state.unpersistedSince ??= state.now;
    const onPersisted = { kind: 'LogPersisted', term: hard.term, last: last.index, epoch } as const;
    const write = { hard: hardStateChanged ? hard : null, entries, onPersisted };
    return base ? { base, ...write } : write;
  }

  #buildApplyBatch(): ApplyBatch | null {
    const { state } = this;
    const upTo = durableCommitIndex(state);
    if (upTo <= state.applyingIndex) return null;
    const install = this.#installed;
    const entries = state.log.cached(Math.max(state.applyingIndex, install?.index ?? 0) + 1, upTo);
    state.applyingIndex = upTo;
    state.log.trimCache(upTo, state.settings.windowBytesMax);
    return { install, upTo, entries };
  }
}

/** What an input does to a server (step.ts). */
export type InputHandler<Kind extends Input['kind']> = (
  state: RaftState,
  input: Input<Kind>,
  out: OutputBuilder,
) => void;

/** What a message means to who receives it, once its term is settled. */
export type MessageHandler<Kind extends Message['kind']> = (
  state: RaftState,
  from: NodeId,
  m: Message<Kind>,
  out: OutputBuilder,
) => void;

type Method = (...args: never) => unknown;

/** A draft that is settled: nothing changes any more. */
export type Output = {
  readonly [Key in keyof OutputBuilder as OutputBuilder[Key] extends Method
    ? never
    : Key]: OutputBuilder[Key] extends (infer Item)[] ? readonly Item[] : OutputBuilder[Key];
};

/**
 * Bytes the disk owes us. Entries replace whatever was stored at or past the first of them. With a
 * `base` the log begins anew after it, and what was stored before is gone: a durable snapshot
 * stands for it.
 */
export type LogWrite = {
  readonly base?: EntryId;
  readonly hard: HardState | null;
  readonly entries: readonly Entry[];
  /** The input to hand back once this is durable. Fixed now, because the state moves on. */
  readonly onPersisted: Input<'LogPersisted'>;
};

/** To those who asked, by the names that the shell gave them. */
type RequestIds = { readonly requestIds: readonly number[] };

export type AcceptedProposals = RequestIds & { readonly first: Index; readonly term: Term };

export type LogRegression = { readonly id: NodeId; readonly ackedIndex: Index };

export type RejectedRequests = RequestIds & {
  readonly reason: RaftRejectionReason;
  readonly leader: NodeId | null;
  /** More about it, in a sentence for the operator. */
  readonly detail?: string;
};

/** Why something is refused, and what there is to say of it unless `Refused.why` says more. */
export const REJECTION_MESSAGES = {
  NotLeader: 'this node is not the leader',
  Busy: 'the leader has reached its limit of uncommitted bytes; retry with backoff',
  Transferring: 'a leadership transfer is in progress; retry shortly',
  ConfigInProgress: 'another membership change is in progress; retry when it completes',
  BadChange: 'the membership change is invalid',
  NotAMember: 'leadership can only be transferred to another voter',
  NotReady:
    'the transfer target was unreachable or did not catch up in time; the leader is unchanged',
  TransferReplaced: 'the leadership transfer was replaced by a later one',
  TransferUnknown:
    'the transfer target was told to start an election but is not known to have won; ' +
    'it may still become leader',
} as const;
export type RaftRejectionReason = keyof typeof REJECTION_MESSAGES;

/**
 * Everything up to `upTo` is committed and stored here. If `install` is there, the state machine
 * becomes what that snapshot holds, whatever it was to apply before; the rest comes after it.
 * `entries` is the end of that range as far as memory still holds it; what comes before is to be
 * read from the log on disk.
 */
export type ApplyBatch = {
  readonly install: Snapshot | null;
  readonly upTo: Index;
  readonly entries: readonly Entry[];
};

/** About a snapshot on its way. The bytes are not the core's business, whose they are is. */
export type SnapshotAction =
  /** Send it to a follower, in place of any other. `attempt` counts those since it last kept up. */
  | {
      readonly kind: 'send';
      readonly to: NodeId;
      readonly term: Term;
      readonly snapshot: Snapshot;
      readonly attempt: number;
    }
  /** A chunk from the leader that this server follows. */
  | { readonly kind: 'chunk'; readonly from: NodeId; readonly message: Message<'InstallSnapshot'> }
  /** What a follower says of the snapshot that is sent to it. */
  | {
      readonly kind: 'reply';
      readonly from: NodeId;
      readonly message: Message<'InstallSnapshotReply'>;
    };
