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
 * One server under test. It is brought into a situation by turns alone, and shows what the core
 * promises: what each turn sends, writes, commits and tells clients. So tests do not depend on how its
 * state is made. Every invariant is checked in every turn.
 *
 *     const n1 = leader({ log: '1 1' });      // leads term 2, with an entry of its own at 3
 *     n1.proposes(7);                         // a turn in which a client proposes the command 7
 *     n1.acked(2, 4);                         // server 2 acknowledges all entries up to 4
 *     n1.view.commit                          // 4, once its own disk has it too: n1.syncs()
 */
export class TestNode {
  #state: ReturnType<typeof createNode>;
  #now = 0;
  #pendingWrites: Input<'LogPersisted'>[] = [];
  #terms: Term[];
  #round = 0;
  /** Of the last turn. */
  output: Output;
  /** Whom it has voted for in its term, as written down. */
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

  /** What it has written down, as terms: `1 1 2`. Without what a snapshot stands for. */
  get log(): string {
    return this.#terms.slice(this.status.first - 1).join(' ');
  }

  /** The entry at its end. */
  get end(): EntryId {
    const { last } = this.status;
    return { index: last, term: this.#terms[last - 1] ?? 0 };
  }

  /** The beat that it has published or sent last. */
  get round(): number {
    return this.#round;
  }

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

  /** A turn after so many ms. */
  after(ms: Millis, ...inputs: readonly Input[]): Output {
    this.#now += ms;
    return this.turn(...inputs);
  }

  /** Its next deadline comes: a follower has waited long enough, a leader has to beat. */
  timeout(): Output {
    return this.after(this.output.wakeAt - this.#now);
  }

  /** The disk has done its first `count` writes, or all that it owes. */
  sync(count = this.#pendingWrites.length): Output {
    return this.turn(...this.#pendingWrites.splice(0, count));
  }

  receive(by: NodeId, ...messages: readonly Message[]): Output {
    return this.turn(...messages.map((message) => from(by, message)));
  }

  /** What it says to one server in answer to a message. */
  repliesTo(by: NodeId, message: Message): readonly Message[] {
    this.receive(by, message);
    return this.sentTo(by);
  }

  /** What the last turn said to one server, be it at once or after a write. */
  sentTo(to: NodeId): readonly Message[] {
    const { messages, messagesAfterSync } = this.output;
    return [...messages, ...messagesAfterSync]
      .filter((envelope) => envelope.to === to)
      .map(({ message }) => message);
  }

  /** Stands for election in its next term, with every voter agreed beforehand. */
  campaign(): Output {
    this.timeout();
    const term = this.status.term + 1;
    for (const id of this.#otherVoters()) {
      if (this.status.role !== 'precandidate') break;
      this.receive(id, { kind: 'PreVoteReply', term, granted: true });
    }
    return this.output;
  }

  /** Wins the election of its next term; nobody knows yet, and its first entry is not stored. */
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

  /** To this leader a follower acknowledges everything up to `index`. */
  receiveAck(by: NodeId, index = this.status.last): Output {
    const { term } = this.status;
    return this.receive(by, { kind: 'AppendEntriesReply', term, result: 'matched', index });
  }

  /** A follower refuses entries after `rejected`, and may share those up to `hint`. */
  receiveConflict(by: NodeId, rejected: number, hint: string): Output {
    const { term } = this.status;
    const conflict = { result: 'conflict', rejected, hint: entryId(hint) } as const;
    return this.receive(by, { kind: 'AppendEntriesReply', term, ...conflict });
  }

  /** A follower whose log ends with `last` answers the newest beat, or that of `round`. */
  receiveHeartbeatReply(by: NodeId, last: EntryId = this.end, round = this.#round): Output {
    return this.receive(by, { kind: 'HeartbeatReply', term: this.status.term, round, last });
  }

  propose(...requestIds: readonly number[]): Output {
    return this.turn(proposed(requestIds));
  }

  read(...requestIds: readonly number[]): Output {
    return this.turn({ kind: 'ReadIndexRequested', requestIds });
  }

  /** A read for which a lease is enough. */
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

/** Server 1, leading the term after that of its log, with its first entry stored. */
export function leader(recovered: Recovered = {}): TestNode {
  const n1 = new TestNode(1, recovered);
  n1.winElection();
  n1.sync();
  return n1;
}

/** The same, when every voter holds all and all is committed. */
export function stableLeader(recovered: Recovered = {}): TestNode {
  const n1 = leader(recovered);
  for (const id of n1.status.configuration.voters) if (id !== 1) n1.receiveAck(id);
  return n1;
}
