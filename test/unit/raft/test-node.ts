import type { Input } from '../../../lib/raft/input.ts';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { LogWrite, Output } from '../../../lib/raft/output.ts';
import type { EntryId, Millis, NodeId, Term } from '../../../lib/raft/types.ts';
import {
  createNode,
  entryId,
  from,
  PAYLOAD,
  parseTerms,
  type Recovered,
  step,
} from './builders.ts';

/**
 * A single Raft node under test. Tests drive it only through inputs and observe only its outputs,
 * so they do not depend on the layout of the state. Every turn checks all invariants.
 *
 *     const n1 = leader({ log: '1 1' });  // Leader of term 2, with its no-op at index 3.
 *     n1.propose(7);                      // A client proposes a command with request ID 7.
 *     n1.sync();                          // The leader's disk stores it at index 4.
 *     n1.receiveAck(2, 4);                // Node 2 acknowledges index 4.
 *     n1.status.commit;                   // 4
 */
export class TestNode {
  #state: ReturnType<typeof createNode>;
  #now = 0;
  #pendingWrites: Input<'LogPersisted'>[] = [];
  /** The term of each written entry, starting at index 1. */
  #terms: Term[];
  #round = 0;
  /** The output of the last turn. */
  output: Output;
  /** The vote in the node's last write. */
  vote: NodeId | null;

  constructor(id: NodeId, recovered: Recovered = {}) {
    this.#state = createNode(id, recovered);
    this.#terms = [...parseTerms(recovered.log ?? '')];
    this.vote = recovered.vote ?? null;
    this.output = this.turn();
  }

  get status(): Output['status'] {
    return this.output.status;
  }

  get now(): Millis {
    return this.#now;
  }

  /** The terms of the written entries that have not been compacted, such as `1 1 2`. */
  get log(): string {
    return this.#terms.slice(this.status.first - 1).join(' ');
  }

  /** The ID of the last entry. */
  get end(): EntryId {
    const { last } = this.status;
    return { index: last, term: this.#terms[last - 1] ?? 0 };
  }

  /** The round of the last heartbeat that the node sent. */
  get round(): number {
    return this.#round;
  }

  /** Runs one turn without advancing the clock. */
  turn(...inputs: readonly Input[]): Output {
    const output = step(this.#state, { now: this.#now, inputs });
    this.#state = output.state;
    for (const sent of [...output.messages.map(({ message }) => message), output.heartbeat]) {
      if (sent?.kind === 'Heartbeat') this.#round = sent.round;
    }
    if (output.write) this.#write(output.write);
    this.output = output;
    return output;
  }

  #write({ base, hard, entries, onPersisted }: LogWrite): void {
    this.#pendingWrites.push(onPersisted);
    if (hard) this.vote = hard.vote;
    if (base) this.#terms = [...Array(base.index - 1).fill(0), base.term];
    const [first] = entries;
    if (first) this.#terms.length = first.index - 1;
    this.#terms.push(...entries.map(({ term }) => term));
  }

  /** Advances the clock by `ms` and runs a turn. */
  after(ms: Millis, ...inputs: readonly Input[]): Output {
    this.#now += ms;
    return this.turn(...inputs);
  }

  /** Advances the clock to the next deadline: an election timeout, or a leader's next heartbeat. */
  timeout(): Output {
    return this.after(this.output.wakeAt - this.#now);
  }

  /** Completes the first `count` pending writes, or all of them. */
  sync(count = this.#pendingWrites.length): Output {
    return this.turn(...this.#pendingWrites.splice(0, count));
  }

  receive(sender: NodeId, ...messages: readonly Message[]): Output {
    return this.turn(...messages.map((message) => from(sender, message)));
  }

  /** Delivers a message and returns the node's replies to its sender. */
  repliesTo(sender: NodeId, message: Message): readonly Message[] {
    this.receive(sender, message);
    return this.sentTo(sender);
  }

  /** Returns the last turn's messages to `to`, including those that wait for a write. */
  sentTo(to: NodeId): readonly Message[] {
    const { messages, messagesAfterSync } = this.output;
    return [...messages, ...messagesAfterSync]
      .filter((envelope) => envelope.to === to)
      .map(({ message }) => message);
  }

  /** Times out and wins the pre-vote, which makes the node a candidate in the next term. */
  campaign(): Output {
    this.timeout();
    const term = this.status.term + 1;
    for (const id of this.#otherVoters()) {
      if (this.status.role !== 'precandidate') break;
      this.receive(id, { kind: 'PreVoteReply', term, granted: true });
    }
    return this.output;
  }

  /** Wins an election in the next term. The new leader's no-op entry is not durable yet. */
  winElection(): Output {
    this.campaign();
    this.sync();
    const { term } = this.status;
    for (const id of this.#otherVoters()) {
      if (this.status.role !== 'candidate') break;
      this.receive(id, { kind: 'RequestVoteReply', term, granted: true });
    }
    return this.output;
  }

  #otherVoters(): readonly NodeId[] {
    const { id, configuration } = this.status;
    return configuration.voters.filter((voter) => voter !== id);
  }

  /** Delivers a follower's acknowledgement of all entries up to `index`. */
  receiveAck(sender: NodeId, index = this.status.last): Output {
    const { term } = this.status;
    return this.receive(sender, { kind: 'AppendEntriesReply', term, result: 'matched', index });
  }

  /** Delivers a follower's rejection of the entries after `rejected`, with a conflict hint. */
  receiveConflict(sender: NodeId, rejected: number, hint: string): Output {
    const { term } = this.status;
    const conflict = { result: 'conflict', rejected, hint: entryId(hint) } as const;
    return this.receive(sender, { kind: 'AppendEntriesReply', term, ...conflict });
  }

  /** Delivers a heartbeat reply from a follower whose log ends with `last`. */
  receiveHeartbeatReply(sender: NodeId, last: EntryId = this.end, round = this.#round): Output {
    return this.receive(sender, { kind: 'HeartbeatReply', term: this.status.term, round, last });
  }

  propose(...requestIds: readonly number[]): Output {
    return this.turn(proposed(requestIds));
  }

  read(...requestIds: readonly number[]): Output {
    return this.turn({ kind: 'ReadIndexRequested', requestIds });
  }

  /** Requests a lease read. */
  readByLease(requestId: number): Output {
    return this.turn({ kind: 'ReadIndexRequested', requestIds: [requestId], byLease: true });
  }

  transferTo(to: NodeId | null, requestId = 70): Output {
    return this.turn({ kind: 'TransferRequested', requestId, to });
  }

  reconfigure(requestId: number, ...changes: readonly MembershipChange[]): Output {
    return this.turn({ kind: 'ReconfigureRequested', requestId, changes });
  }
}

export function proposed(requestIds: readonly number[]): Input<'Proposed'> {
  return {
    kind: 'Proposed',
    proposals: requestIds.map((requestId) => ({ requestId, payload: PAYLOAD })),
  };
}

/** Creates node 1 as a newly elected leader whose no-op entry is durable but not committed. */
export function leader(recovered: Recovered = {}): TestNode {
  const n1 = new TestNode(1, recovered);
  n1.winElection();
  n1.sync();
  return n1;
}

/** Creates a leader whose whole log is committed and acknowledged by every voter. */
export function stableLeader(recovered: Recovered = {}): TestNode {
  const n1 = leader(recovered);
  for (const id of n1.status.configuration.voters) if (id !== 1) n1.receiveAck(id);
  return n1;
}
