import { summarizeState } from '../../lib/diagnostics/invariants.ts';
import type { Input, Turn } from '../../lib/raft/input.ts';
import { type Snapshot, toSnapshotMembership } from '../../lib/raft/log/snapshot.ts';
import { isMember } from '../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { ApplyBatch, LogWrite, Output } from '../../lib/raft/output.ts';
import type { RaftSettings } from '../../lib/raft/settings.ts';
import { createState } from '../../lib/raft/state/init.ts';
import type { RaftState } from '../../lib/raft/state/state.ts';
import type { RaftStatus } from '../../lib/raft/state/status.ts';
import { step } from '../../lib/raft/step.ts';
import type {
  Configuration,
  ConfigurationAt,
  Index,
  Millis,
  NodeId,
  Term,
} from '../../lib/raft/types.ts';
import { restoreConfigurations } from '../../lib/server/startup/boot.ts';
import { assert } from '../../lib/util/assert.ts';
import type { HashedLog } from '../sim/checkers/hashed-log.ts';
import type {
  DurableState,
  ObservedNode,
  Oracle,
  OutgoingMessage,
} from '../sim/checkers/safety.ts';
import { checkStep } from '../sim/checkers/turn-invariants.ts';
import { createLogState, findConfigurations } from '../unit/raft/builders.ts';

export type ModelNodeSetup = {
  readonly id: NodeId;
  readonly configuration: Configuration;
  readonly settings: RaftSettings;
  readonly disk: DurableState;
  readonly needsAllVoters?: boolean;
  /** The seed of the election timeouts. Defaults to the ID. */
  readonly seed?: number;
  /** Returns the lowest index that a new read may get. Defaults to the highest commit index. */
  readonly getMinReadIndex?: () => Index;
};

/** A disk write and the messages that can be sent once it is durable. */
type Job = { readonly write: LogWrite | null; readonly deferred: readonly OutgoingMessage[] };

/**
 * The Raft core with a model of its runtime: a disk and pending client requests. An oracle checks
 * every turn.
 */
export class ModelNode implements ObservedNode {
  readonly id: NodeId;
  disk: DurableState;
  /** The node's own clock. */
  now: Millis = 0;
  isUp = true;
  readonly #setup: ModelNodeSetup;
  readonly #oracle: Oracle;
  log: HashedLog;
  state: RaftState;
  /** The node's next deadline, on its own clock. */
  wakeAt: Millis;
  applied: Index = 0;
  /** The pending disk jobs, which complete strictly in order. */
  #jobs: Job[] = [];
  /** The accepted proposals that have not been applied yet, by log index. */
  readonly #unappliedProposals = new Map<
    Index,
    { readonly requestId: number; readonly term: Term }
  >();
  /** The requests that have no result yet, each with the lowest index that a read may return. */
  readonly #openRequests = new Map<number, { readonly minReadIndex: Index }>();
  /** The IDs of the commands that this node has acknowledged to clients. */
  readonly done: number[] = [];

  constructor(setup: ModelNodeSetup, oracle: Oracle) {
    this.id = setup.id;
    this.disk = setup.disk;
    this.log = setup.disk.log;
    this.#setup = setup;
    this.#oracle = oracle;
    this.state = this.#boot();
    this.wakeAt = this.state.electionDeadline;
  }

  get status(): RaftStatus {
    return this.state.status;
  }

  /** The number of pending disk jobs. */
  get jobs(): number {
    return this.#jobs.length;
  }

  /** The log of a node with a snapshot starts after it. The oracle still sees all entries. */
  #boot(
    snapshot: Snapshot | null = null,
    lastContactAt: Millis = Number.NEGATIVE_INFINITY,
  ): RaftState {
    const { id, settings, configuration, needsAllVoters = false, seed = id } = this.#setup;
    const { hard, log } = this.disk;
    this.log = log.upTo(log.last);
    const base = { index: snapshot?.index ?? 0, term: snapshot?.term ?? 0 };
    this.applied = base.index;
    this.#unappliedProposals.clear();
    this.#openRequests.clear();
    const entries = this.log.entries.slice(base.index);
    const configurations = findConfigurations(entries);
    return createState({
      id,
      configurations: restoreConfigurations(configuration, snapshot, { base, configurations }),
      wasMember: isMember(configuration, id),
      settings,
      needsAllVoters,
      seed,
      hard,
      log: createLogState(entries, entries.length, base),
      snapshot,
      applied: base.index,
      lastContactAt,
      now: this.now,
    });
  }

  /**
   * Runs one turn and handles its output. The caller sends `messages`; `messagesAfterSync` wait for
   * `sync`.
   */
  runTurn(turn: Turn): Output {
    for (const input of turn.inputs) {
      if (input.kind === 'TransferRequested' || input.kind === 'ReconfigureRequested')
        this.#openRequest(input.requestId);
      if (input.kind === 'ReadIndexRequested')
        for (const requestId of input.requestIds) this.#openRequest(requestId);
      if (input.kind === 'Proposed')
        for (const { requestId } of input.proposals) this.#openRequest(requestId);
    }
    const before = summarizeState(this.state);
    const output = step(this.state, turn);
    this.state = output.state;
    this.wakeAt = output.wakeAt;
    const { write, applyBatch, messages, messagesAfterSync } = output;
    if (write?.base) this.#install(write.base.index);
    this.log.put(write?.entries ?? []);
    checkStep(before, output);
    this.#oracle.checkTurn(this, before, output);
    for (const envelope of messages) this.#oracle.checkSend(this, this.#withAckedHash(envelope));
    const deferred = messagesAfterSync.map((envelope) => this.#withAckedHash(envelope));
    if (write || deferred.length > 0) this.#jobs.push({ write, deferred });
    this.#checkResults(output);
    if (applyBatch) this.#apply(applyBatch);
    return output;
  }

  /**
   * Completes the first `count` disk jobs. Returns their acknowledgements for the core and the
   * messages that can now be sent.
   */
  sync(count = this.jobs): {
    readonly acks: readonly Input<'LogPersisted'>[];
    readonly deferred: readonly OutgoingMessage[];
  } {
    const completedJobs = this.#jobs.splice(0, count);
    for (const { write } of completedJobs) this.#write(write);
    const deferred = completedJobs.flatMap((job) => job.deferred);
    for (const outgoing of deferred) this.#oracle.checkSend(this, outgoing);
    return {
      acks: completedJobs.flatMap(({ write }) => (write ? [write.onPersisted] : [])),
      deferred,
    };
  }

  /** Returns a snapshot of the applied entries. */
  createSnapshot(): Snapshot {
    const { applied: index, log } = this;
    const membership = toSnapshotMembership(log.configurationsSince(index)[0] as ConfigurationAt);
    return { index, term: log.termAt(index), ...membership, rev: index, bytes: 1, checksum: 0 };
  }

  /** A received snapshot is already durable, and stands for the committed entries up to `index`. */
  #install(index: Index): void {
    assert(
      this.#jobs.every(({ write }) => !write),
      'sync the node before it receives a snapshot',
    );
    this.log = this.#oracle.log.upTo(index);
    this.disk = { ...this.disk, log: this.log.upTo(index) };
  }

  #write(write: LogWrite | null): void {
    if (write?.hard) this.disk = { ...this.disk, hard: write.hard };
    this.disk.log.put(write?.entries ?? []);
  }

  /**
   * Crashes the node. The first `durableJobs` pending jobs reach the disk without being
   * acknowledged.
   */
  crash(durableJobs: number): void {
    for (const { write } of this.#jobs.splice(0).slice(0, durableJobs)) this.#write(write);
    this.isUp = false;
  }

  /** @param lastContactAt When the node may last have heard from a leader. Defaults to never. */
  restart(lastContactAt?: Millis): void {
    if (this.isUp) throw new Error(`n${this.id} is not down`);
    this.isUp = true;
    this.state = this.#boot(this.state.snapshot, lastContactAt);
    this.wakeAt = this.state.electionDeadline;
  }

  /**
   * Attaches the hash of the acknowledged log prefix, so that the oracle can compare it with the
   * disk when the message is sent. Acknowledgements from an earlier term get no hash.
   */
  #withAckedHash(envelope: Envelope): OutgoingMessage {
    const { message: m } = envelope;
    const isAcknowledgement = m.kind === 'AppendEntriesReply' && m.result === 'matched';
    const isCurrent = m.term === this.status.term;
    return {
      envelope,
      ackedHash: isAcknowledgement && isCurrent ? this.log.hashAt(m.index) : null,
    };
  }

  #checkResults({ accepted, rejected, readable, reconfigured, transferred }: Output): void {
    for (const { requestIds, first, term } of accepted) {
      requestIds.forEach((requestId, i) => {
        this.#closeRequest(requestId);
        this.#unappliedProposals.set(first + i, { requestId, term });
      });
    }
    for (const { requestIds } of [...rejected, ...transferred])
      for (const requestId of requestIds) this.#closeRequest(requestId);
    for (const { requestId } of reconfigured) this.#closeRequest(requestId);
    for (const { requestIds, index } of readable) {
      for (const requestId of requestIds) {
        const minReadIndex = this.#closeRequest(requestId);
        assert(
          index >= minReadIndex,
          `n${this.id} serves a read at index ${index}, but ${minReadIndex} was already committed`,
        );
      }
    }
  }

  #openRequest(requestId: number): void {
    const minReadIndex = this.#setup.getMinReadIndex?.() ?? this.#oracle.committed;
    this.#openRequests.set(requestId, { minReadIndex });
  }

  #closeRequest(requestId: number): Index {
    const request = this.#openRequests.get(requestId);
    assert(
      request !== undefined,
      `n${this.id} returned a duplicate or unexpected result for request ${requestId}`,
    );
    this.#openRequests.delete(requestId);
    return request.minReadIndex;
  }

  #apply({ upTo }: ApplyBatch): void {
    for (let index = this.applied + 1; index <= upTo; index += 1) {
      this.#oracle.checkApply(this, index);
      const pending = this.#unappliedProposals.get(index);
      this.#unappliedProposals.delete(index);
      if (pending?.term === this.log.termAt(index)) this.done.push(pending.requestId);
    }
    this.applied = upTo;
  }
}
