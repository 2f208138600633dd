import type { Input } from '../../../lib/raft/input.ts';
import type { Change } from '../../../lib/raft/membership/change.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Outcome, Write } from '../../../lib/raft/output.ts';
import type { EntryId, Millis, NodeId, Term } from '../../../lib/raft/types.ts';
import { entryId, from, PAYLOAD, type Recovered, server, step, termsIn } from './builders.ts';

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
export class OneServer {
  #state: ReturnType<typeof server>;
  #now = 0;
  #owed: Input<'Stored'>[] = [];
  #terms: Term[];
  #round = 0;
  /** Of the last turn. */
  outcome: Outcome;
  /** Whom it has voted for in its term, as written down. */
  vote: NodeId | null;

  constructor(id: NodeId, recovered: Recovered = {}) {
    this.#state = server(id, recovered);
    this.#terms = [...termsIn(recovered.log ?? '')];
    this.vote = recovered.vote ?? null;
    this.outcome = this.turn();
  }

  get view(): Outcome['view'] {
    return this.outcome.view;
  }

  get now(): Millis {
    return this.#now;
  }

  /** What it has written down, as terms: `1 1 2`. Without what a snapshot stands for. */
  get log(): string {
    return this.#terms.slice(this.view.first - 1).join(' ');
  }

  /** The entry at its end. */
  get end(): EntryId {
    const { last } = this.view;
    return { index: last, term: this.#terms[last - 1] ?? 0 };
  }

  /** The beat that it has published or sent last. */
  get round(): number {
    return this.#round;
  }

  turn(...inputs: readonly Input[]): Outcome {
    const outcome = step(this.#state, { now: this.#now, inputs });
    this.#state = outcome.state;
    for (const beat of [...outcome.free.map(({ message }) => message), outcome.beat]) {
      if (beat?.kind === 'Heartbeat') this.#round = beat.round;
    }
    if (outcome.write) this.#write(outcome.write);
    this.outcome = outcome;
    return outcome;
  }

  #write({ base, hard, entries, receipt }: Write): void {
    this.#owed.push(receipt);
    if (hard) this.vote = hard.vote;
    if (base) this.#terms = [...Array(base.index - 1).fill(0), base.term];
    const [first] = entries;
    if (first) this.#terms.length = first.index - 1;
    this.#terms.push(...entries.map(({ term }) => term));
  }

  /** A turn after so many ms. */
  after(ms: Millis, ...inputs: readonly Input[]): Outcome {
    this.#now += ms;
    return this.turn(...inputs);
  }

  /** Its next deadline comes: a follower has waited long enough, a leader has to beat. */
  wakes(): Outcome {
    return this.after(this.outcome.wakeAt - this.#now);
  }

  /** The disk has done its first `count` writes, or all that it owes. */
  syncs(count = this.#owed.length): Outcome {
    return this.turn(...this.#owed.splice(0, count));
  }

  hears(by: NodeId, ...messages: readonly Message[]): Outcome {
    return this.turn(...messages.map((message) => from(by, message)));
  }

  /** What it says to one server in answer to a message. */
  answers(by: NodeId, message: Message): readonly Message[] {
    this.hears(by, message);
    return this.said(by);
  }

  /** What the last turn said to one server, be it at once or after a write. */
  said(to: NodeId): readonly Message[] {
    const { free, sworn } = this.outcome;
    return [...free, ...sworn].filter((mail) => mail.to === to).map(({ message }) => message);
  }

  /** Stands for election in its next term, with every voter agreed beforehand. */
  stands(): Outcome {
    this.wakes();
    const term = this.view.term + 1;
    for (const id of this.#otherVoters()) {
      if (this.view.role !== 'precandidate') break;
      this.hears(id, { kind: 'PreVoteReply', term, granted: true });
    }
    return this.outcome;
  }

  /** Wins the election of its next term; nobody knows yet, and its first entry is not stored. */
  wins(): Outcome {
    this.stands();
    this.syncs();
    const { term } = this.view;
    for (const id of this.#otherVoters()) {
      if (this.view.role !== 'candidate') break;
      this.hears(id, { kind: 'RequestVoteReply', term, granted: true });
    }
    return this.outcome;
  }

  #otherVoters(): readonly NodeId[] {
    const { id, configuration } = this.view;
    return configuration.voters.filter((voter) => voter !== id);
  }

  /** To this leader a follower acknowledges everything up to `index`. */
  acked(by: NodeId, index = this.view.last): Outcome {
    const { term } = this.view;
    return this.hears(by, { kind: 'AppendEntriesReply', term, result: 'matched', index });
  }

  /** A follower refuses entries after `rejected`, and may share those up to `hint`. */
  refused(by: NodeId, rejected: number, hint: string): Outcome {
    const { term } = this.view;
    const conflict = { result: 'conflict', rejected, hint: entryId(hint) } as const;
    return this.hears(by, { kind: 'AppendEntriesReply', term, ...conflict });
  }

  /** A follower whose log ends with `last` answers the newest beat, or that of `round`. */
  beatAnswered(by: NodeId, last: EntryId = this.end, round = this.#round): Outcome {
    return this.hears(by, { kind: 'HeartbeatReply', term: this.view.term, round, last });
  }

  proposes(...tokens: readonly number[]): Outcome {
    return this.turn(proposed(tokens));
  }

  isAsked(...tokens: readonly number[]): Outcome {
    return this.turn({ kind: 'Asked', tokens });
  }

  /** A read for which a lease is enough. */
  isAskedByLease(token: number): Outcome {
    return this.turn({ kind: 'Asked', tokens: [token], byLease: true });
  }

  isToHandOver(to: NodeId | null, token = 70): Outcome {
    return this.turn({ kind: 'TransferAsked', token, to });
  }

  isToChange(token: number, ...changes: readonly Change[]): Outcome {
    return this.turn({ kind: 'Reconfigured', token, changes });
  }
}

export function proposed(tokens: readonly number[]): Input<'Proposed'> {
  return { kind: 'Proposed', proposals: tokens.map((token) => ({ token, payload: PAYLOAD })) };
}

/** Server 1, leading the term after that of its log, with its first entry stored. */
export function leader(recovered: Recovered = {}): OneServer {
  const n1 = new OneServer(1, recovered);
  n1.wins();
  n1.syncs();
  return n1;
}

/** The same, when every voter holds all and all is committed. */
export function settledLeader(recovered: Recovered = {}): OneServer {
  const n1 = leader(recovered);
  for (const id of n1.view.configuration.voters) if (id !== 1) n1.acked(id);
  return n1;
}
