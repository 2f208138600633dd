import { formatFields } from '../../../lib/diagnostics/format.ts';
import { checkStep, summarizeState } from '../../../lib/diagnostics/invariants.ts';
import type { Input, Turn } from '../../../lib/raft/input.ts';
import type { Envelope, Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import { step } from '../../../lib/raft/step.ts';
import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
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

/** What can happen to one server. */
export type NodeAction =
  | { readonly kind: 'receive'; readonly envelope: Envelope }
  /** The election timeout falls, and everybody who was asked before would vote (see `campaign`). */
  | { readonly kind: 'campaign' }
  /** The oldest write of the disk is durable. */
  | { readonly kind: 'sync' }
  /** A leader has heard of no quorum for too long. */
  | { readonly kind: 'stepDown' }
  | { readonly kind: 'heartbeat' }
  | { readonly kind: 'propose'; readonly value: number }
  | { readonly kind: 'lose'; readonly peer: NodeId }
  /** Ends the process and starts it again; the first `survivors` writes had reached the disk. */
  | { readonly kind: 'crash'; readonly survivors: number; readonly isApplied: boolean };

/** What came of it. */
export type ActionResult = {
  readonly nodeState: NodeState;
  readonly envelopes: readonly Envelope[];
};

/**
 * Lets `cause` happen to the server of `still`: one turn of the shipped core, and what its disk and
 * the shell make of it. Every invariant of one server is checked.
 *
 * @throws {InvariantViolation}
 */
export function applyAction(
  nodeState: NodeState,
  action: NodeAction,
  configuration: Configuration,
): ActionResult {
  if (action.kind === 'crash') return crash(nodeState, action.survivors, action.isApplied);
  const node = new NodeRunner(nodeState, configuration);
  node.apply(action);
  return node.result();
}

/** The core may have told the database to apply what it released; whether it had is chance. */
function crash(nodeState: NodeState, survivors: number, isApplied: boolean): ActionResult {
  let { disk } = nodeState;
  for (const { write } of nodeState.jobs.slice(0, survivors)) disk = applyWrite(disk, write);
  const applied = isApplied ? nodeState.applyingIndex : 0;
  return { nodeState: bootNode(nodeState.id, disk, applied, nodeState.crashes + 1), envelopes: [] };
}

/** The time of a turn that comes at once. */
const IMMEDIATELY = 0;

/** One server for the time of one cause. */
class NodeRunner {
  readonly #before: NodeState;
  readonly #configuration: Configuration;
  readonly #state: RaftState;
  readonly #sent: Envelope[] = [];
  #jobs: DiskJob[];
  #disk: ModelDisk;
  /** Epochs of the log since the still. */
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
      case 'lose':
        return this.#turn(IMMEDIATELY, { kind: 'Unreachable', peer: action.peer });
    }
  }

  /**
   * Pre-votes change nothing for anybody and keep nobody from what time and luck could bring, so
   * they are taken as granted: more elections happen than could, none that could is left out.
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
      `n${this.#before.id} takes back a term or a vote on its disk`,
    );
    this.#disk = after;
  }

  #turn(now: number, input: Input): void {
    const state = this.#state;
    const turn: Turn = { now, inputs: [input] };
    const before = summarizeState(state);
    const output = step(state, turn);
    checkStep(before, output);
    invariant(output.protocolErrors.length === 0, `alarm: ${output.protocolErrors.join()}`);
    invariant(output.loads.length === 0, 'everything is in memory');
    this.#rebaseEpochs();
    this.#handleOutput(output);
  }

  #rebaseEpochs(): void {
    const { epoch } = this.#state.log;
    const epochs = epoch - this.#epoch;
    if (epochs > 0) this.#jobs = this.#jobs.map((job) => rebaseEpoch(job, epochs));
    this.#epoch = epoch;
  }

  #handleOutput({ messages, messagesAfterSync, heartbeat, write }: Output): void {
    const deferred = messagesAfterSync.map((envelope) => this.#withProof(envelope));
    for (const envelope of messages) this.#send(this.#withProof(envelope));
    if (heartbeat) {
      for (const to of this.#configuration.voters) {
        if (to !== this.#state.id)
          this.#send({ envelope: { from: this.#state.id, to, message: heartbeat }, proof: null });
      }
    }
    if (write) {
      this.#jobs.push(rebaseEpoch({ write, deferred }, this.#epoch));
      return;
    }
    const last = this.#jobs.pop();
    if (last) this.#jobs.push({ write: last.write, deferred: [...last.deferred, ...deferred] });
    else for (const outgoing of deferred) this.#send(outgoing);
  }

  /** An acknowledgement is of the log as it is now; one of a term that is over proves nothing. */
  #withProof(envelope: Envelope): OutgoingMessage {
    const { message: m } = envelope;
    const { log, hard } = this.#state;
    const isProof =
      m.kind === 'AppendEntriesReply' && m.result === 'matched' && m.term === hard.term;
    return { envelope, proof: isProof ? log.termAt(m.index) : null };
  }

  /** Votes, acknowledgements and the word of a leader rest on the disk of their sender. */
  #send({ envelope, proof }: OutgoingMessage): void {
    const { from, to, message: m } = envelope;
    const { hard, log } = this.#disk;
    if (m.kind === 'PreVote' || m.kind === 'PreVoteReply') return;
    if (m.kind === 'Heartbeat' || m.kind === 'HeartbeatReply') {
      this.#sent.push({ from, to, message: { ...m, round: ROUND } });
      return;
    }
    const isOver = hard.term > m.term;
    invariant(
      hard.term >= m.term,
      `n${from} speaks in term ${m.term}, its disk is in ${hard.term}`,
    );
    if (m.kind === 'RequestVote' || (m.kind === 'RequestVoteReply' && m.granted)) {
      const candidate = m.kind === 'RequestVote' ? from : to;
      invariant(
        isOver || hard.vote === candidate,
        `n${from} votes for n${candidate} without the vote on its disk`,
      );
    }
    if (m.kind === 'AppendEntriesReply' && m.result === 'matched') {
      const isOnDisk = isOver || termAt(log, m.index) === proof;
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
