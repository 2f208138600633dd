import { formatFields } from '../../../lib/diagnostics/format.ts';
import { summarizeState } from '../../../lib/diagnostics/invariants.ts';
import type { Input, Turn } from '../../../lib/raft/input.ts';
import type { Envelope, Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import { step } from '../../../lib/raft/step.ts';
import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { checkStep } from '../../sim/checkers/turn-invariants.ts';
import { SETTINGS } from './bounds.ts';
import {
  applyWrite,
  bootNode,
  type DiskJob,
  freeze,
  type ModelDisk,
  type NodeState,
  type OutgoingMessage,
  ROUND,
  rebaseEpoch,
  termAt,
  thaw,
} from './node-state.ts';

/** An event on a single node. */
export type NodeAction =
  | { readonly kind: 'receive'; readonly envelope: Envelope }
  /** The election timeout expires, and all pre-votes are granted (see `#campaign`). */
  | { readonly kind: 'campaign' }
  /** The oldest pending write becomes durable. */
  | { readonly kind: 'sync' }
  /** A leader steps down because no quorum has replied. */
  | { readonly kind: 'stepDown' }
  | { readonly kind: 'heartbeat' }
  /** The disk fills up, or has room again. */
  | { readonly kind: 'fill' | 'free' }
  | { readonly kind: 'propose'; readonly value: number }
  | { readonly kind: 'lose'; readonly peer: NodeId }
  /** The node crashes and restarts. The first `durableJobs` pending writes reached the disk. */
  | { readonly kind: 'crash'; readonly durableJobs: number; readonly isApplied: boolean };

export type ActionResult = {
  readonly nodeState: NodeState;
  readonly envelopes: readonly Envelope[];
};

/**
 * Applies an action to a node: runs the real core, then models how the runtime and the disk handle
 * its output. All single-node invariants are checked.
 *
 * @throws {InvariantViolation}
 */
export function applyAction(
  nodeState: NodeState,
  action: NodeAction,
  configuration: Configuration,
): ActionResult {
  if (action.kind === 'crash') return crash(nodeState, action.durableJobs, action.isApplied);
  const node = new NodeRunner(nodeState, configuration);
  node.apply(action);
  return node.result();
}

/**
 * Crashes and restarts a node. `isApplied` selects whether its state machine kept the applied
 * entries.
 */
function crash(nodeState: NodeState, durableJobs: number, isApplied: boolean): ActionResult {
  let { disk } = nodeState;
  for (const { write } of nodeState.jobs.slice(0, durableJobs)) disk = applyWrite(disk, write);
  const applied = isApplied ? nodeState.applyingIndex : 0;
  return { nodeState: bootNode(nodeState.id, disk, applied, nodeState.crashes + 1), envelopes: [] };
}

/** A turn time that does not advance the clock. */
const IMMEDIATELY = 0;
const NO_ROOM = {
  writable: 0,
  measuredIndex: 0,
  largestWrite: 0,
  isExhausted: true,
  isNeeded: false,
};

/** Runs one node for the duration of one action. */
class NodeRunner {
  readonly #before: NodeState;
  readonly #configuration: Configuration;
  readonly #state: RaftState;
  readonly #sent: Envelope[] = [];
  #jobs: DiskJob[];
  #disk: ModelDisk;
  /** The log epoch that the jobs have been rebased to. */
  #epoch = 0;

  constructor(nodeState: NodeState, configuration: Configuration) {
    this.#before = nodeState;
    this.#configuration = configuration;
    this.#state = thaw(nodeState, configuration);
    this.#jobs = [...nodeState.jobs];
    this.#disk = nodeState.disk;
  }

  apply(action: Exclude<NodeAction, { readonly kind: 'crash' }>): void {
    const state = this.#state;
    const { now } = state;
    switch (action.kind) {
      case 'receive': {
        const { from, message } = action.envelope;
        return this.#turn(IMMEDIATELY, { kind: 'Received', from, message });
      }
      case 'campaign':
        return this.#campaign();
      case 'sync':
        return this.#sync();
      case 'stepDown':
        return this.#turn(now + SETTINGS.electionMsMax, { kind: 'Tick' });
      case 'heartbeat':
        return this.#turn(now + SETTINGS.heartbeatMs, { kind: 'Tick' });
      case 'propose': {
        const proposal = { requestId: action.value, payload: new Uint8Array([action.value]) };
        return this.#turn(IMMEDIATELY, { kind: 'Proposed', proposals: [proposal] });
      }
      case 'fill':
        return this.#turn(IMMEDIATELY, { kind: 'RoomChanged', room: NO_ROOM });
      case 'free':
        return this.#turn(IMMEDIATELY, { kind: 'RoomChanged', room: null });
      case 'lose':
        return this.#turn(IMMEDIATELY, { kind: 'Unreachable', peer: action.peer });
    }
  }

  /**
   * Starts an election with all pre-votes granted. Pre-votes change no state and can only prevent
   * elections, so this covers every real execution, plus some that could not occur.
   */
  #campaign(): void {
    const state = this.#state;
    this.#turn(state.electionDeadline, { kind: 'Tick' });
    for (const from of this.#configuration.voters) {
      if (state.role.name !== 'precandidate') return;
      if (from === state.id) continue;
      const term = state.hard.term + 1;
      const message: Message = { kind: 'PreVoteReply', term, granted: true };
      this.#turn(IMMEDIATELY, { kind: 'Received', from, message });
    }
  }

  #sync(): void {
    const job = this.#jobs.shift();
    if (!job) return;
    this.#write(job);
    for (const outgoing of job.deferred) this.#send(outgoing);
    this.#turn(IMMEDIATELY, job.write.onPersisted);
  }

  #write({ write }: DiskJob): void {
    const before = this.#disk;
    const after = applyWrite(before, write);
    const { hard } = after;
    const from = write.entries[0]?.index ?? 0;
    invariant(from <= before.log.length + 1, `n${this.#before.id} leaves a gap on its disk`);
    invariant(
      hard.term > before.hard.term ||
        (hard.term === before.hard.term &&
          (before.hard.vote === null || before.hard.vote === hard.vote)),
      `n${this.#before.id} reverts a term or a vote on its disk`,
    );
    this.#disk = after;
  }

  #turn(now: number, input: Input): void {
    const state = this.#state;
    const turn: Turn = { now, inputs: [input] };
    const before = summarizeState(state);
    const output = step(state, turn);
    checkStep(before, output);
    invariant(
      output.protocolErrors.length === 0,
      `protocol error: ${output.protocolErrors.join()}`,
    );
    invariant(output.loads.length === 0, 'all entries must be cached');
    this.#rebaseEpochs();
    this.#handleOutput(output);
  }

  #rebaseEpochs(): void {
    const { epoch } = this.#state.log;
    const epochIncrease = epoch - this.#epoch;
    if (epochIncrease > 0) this.#jobs = this.#jobs.map((job) => rebaseEpoch(job, epochIncrease));
    this.#epoch = epoch;
  }

  #handleOutput({ messages, messagesAfterSync, heartbeat, write }: Output): void {
    const deferred = messagesAfterSync.map((envelope) => this.#withAckedTerm(envelope));
    for (const envelope of messages) this.#send(this.#withAckedTerm(envelope));
    if (heartbeat) {
      for (const to of this.#configuration.voters) {
        if (to !== this.#state.id)
          this.#send({
            envelope: { from: this.#state.id, to, message: heartbeat },
            ackedTerm: null,
          });
      }
    }
    if (write) {
      this.#jobs.push(rebaseEpoch({ write, deferred }, this.#epoch));
      return;
    }
    const lastJob = this.#jobs.pop();
    if (lastJob)
      this.#jobs.push({ write: lastJob.write, deferred: [...lastJob.deferred, ...deferred] });
    else for (const outgoing of deferred) this.#send(outgoing);
  }

  /**
   * Attaches the term of the acknowledged entry, to be compared with the disk when the message is
   * sent. Acknowledgements from an earlier term get null.
   */
  #withAckedTerm(envelope: Envelope): OutgoingMessage {
    const { message: m } = envelope;
    const { log, hard } = this.#state;
    const isCurrentAck =
      m.kind === 'AppendEntriesReply' && m.result === 'matched' && m.term === hard.term;
    return { envelope, ackedTerm: isCurrentAck ? log.termAt(m.index) : null };
  }

  /** Sends a message after checking that the term, vote or entries it relies on are durable. */
  #send({ envelope, ackedTerm }: OutgoingMessage): void {
    const { from, to, message: m } = envelope;
    const { hard, log } = this.#disk;
    if (m.kind === 'PreVote' || m.kind === 'PreVoteReply') return;
    if (m.kind === 'Heartbeat' || m.kind === 'HeartbeatReply') {
      this.#sent.push({ from, to, message: { ...m, round: ROUND } });
      return;
    }
    const isStaleTerm = hard.term > m.term;
    invariant(
      hard.term >= m.term,
      `n${from} sends a message in term ${m.term}, but its disk has term ${hard.term}`,
    );
    if (m.kind === 'RequestVote' || (m.kind === 'RequestVoteReply' && m.granted)) {
      const candidate = m.kind === 'RequestVote' ? from : to;
      invariant(
        isStaleTerm || hard.vote === candidate,
        `n${from} votes for n${candidate} without the vote on its disk`,
      );
    }
    if (m.kind === 'AppendEntriesReply' && m.result === 'matched') {
      const isOnDisk = isStaleTerm || termAt(log, m.index) === ackedTerm;
      invariant(isOnDisk, `n${from} acknowledges ${m.index}, which its disk lacks`);
    }
    if (m.kind === 'AppendEntries') {
      const { role } = this.#state;
      invariant(role.name === 'leader', `n${from}, a ${role.name}, sends ${formatFields(m)}`);
    }
    this.#sent.push(envelope);
  }

  result(): ActionResult {
    const { crashes } = this.#before;
    const nodeState = freeze(this.#state, { disk: this.#disk, jobs: this.#jobs, crashes });
    return { nodeState, envelopes: this.#sent };
  }
}
