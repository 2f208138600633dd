import type { StateSummary } from '../../diagnostics/invariants.ts';
import { isVoter } from '../../raft/membership/quorum.ts';
import type { Envelope, Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Configuration, HardState, Index, NodeId, Term } from '../../raft/types.ts';
import { rule } from '../violation.ts';
import { History } from './hashed-log.ts';
import { isEnough, judgeMembers, mustBeComplete, Versions } from './members.ts';

export type Watched = {
  readonly id: NodeId;
  /** The log as the core has it, stored or not. */
  readonly log: History;
  readonly disk: Promised;
};

/** What a disk was said to hold, and so must hold whatever happens. */
export type Promised = { readonly hard: HardState; readonly log: History };

/** Mail that leaves when what it rests on is durable, and what has to be there by then. */
export type Oath = {
  readonly envelope: Envelope;
  /** Hash of the log that an acknowledgement vouches for; null if it vouches for no entries. */
  readonly proof: number | null;
  /** Of the cluster, which it is sent in; the first if left out. */
  readonly version?: number;
};

const VOUCHING: ReadonlySet<Message['kind']> = new Set([
  'RequestVote',
  'RequestVoteReply',
  'AppendEntries',
  'AppendEntriesReply',
]);

/** Sees what takes several servers, or the past, to be seen as wrong (thesis figure 3.2). */
export class Oracle {
  readonly #servers: ReadonlyMap<NodeId, Watched>;
  /** Nothing is known of their disks. */
  readonly #forgotten: ReadonlySet<NodeId>;
  readonly versions = new Versions();
  readonly #leaders = new Map<Term, NodeId>();
  readonly #histories = new Map<string, number>();
  readonly #votes = new Map<string, NodeId>();
  /** All that is committed. */
  readonly log: History;
  /** Of each committed entry the term whose leader committed it. */
  readonly #by: Term[] = [0];
  /** The newest term in which anybody stood for election. */
  #stood: Term = 0;

  constructor(
    servers: ReadonlyMap<NodeId, Watched>,
    forgotten: ReadonlySet<NodeId>,
    configuration: Configuration,
  ) {
    this.#servers = servers;
    this.#forgotten = forgotten;
    this.log = new History(configuration);
  }

  get committed(): Index {
    return this.log.last;
  }

  /** Judges one turn of one server; its log shows what the turn wrote already. */
  judge(server: Watched, before: StateSummary, outcome: Output): void {
    const { state, status, write, messages, heartbeat, reconfigured } = outcome;
    const { id } = server;
    const { role } = state;
    const leader = role.name === 'follower' ? role.leader : role.name === 'leader' ? id : null;
    rule(status.leader === leader, `n${id} tells that n${status.leader} leads`);
    if (state.hard.term > before.hard.term) this.#isKnownTerm(id, state.hard);
    for (const { message } of messages) {
      if (message.kind === 'AppendEntries') this.#leads(id, message.term);
    }
    if (heartbeat) this.#leads(id, heartbeat.term);
    for (const { index, term } of write?.entries ?? []) this.#matches(server, index, term);
    if (state.role.name === 'leader') {
      this.#leads(id, state.hard.term);
      if (before.role !== 'leader' || before.hard.term !== state.hard.term) {
        this.#isElected(server, state);
        this.#isComplete(server, state.hard.term);
      }
    }
    judgeMembers(server, before, state, this.versions);
    for (const { index } of reconfigured) mustBeComplete(server, index, state);
    this.#countsRightly(server, before, state);
    for (let index = before.commit + 1; index <= state.commit; index += 1) {
      if (index > this.committed) this.#commit(server, index, before, state);
      this.#agrees(server.log, index, `the log of n${id} that it calls committed`);
    }
  }

  /** Terms begin with somebody who stands for election in them. */
  #isKnownTerm(id: NodeId, { term, vote }: HardState): void {
    if (vote === id) this.#stood = Math.max(this.#stood, term);
    const stored = [...this.#servers.values()].map(({ disk }) => disk.hard.term);
    const known = Math.max(this.#stood, ...stored);
    rule(term <= known, `n${id} enters term ${term}; nobody ever stood for election in it`);
  }

  #leads(id: NodeId, term: Term): void {
    const other = this.#leaders.get(term) ?? id;
    rule(other === id, `election safety: n${other} and n${id} both lead term ${term}`);
    this.#leaders.set(term, id);
  }

  /** Whoever voted has said so, or has the vote on its disk: its word may have been lost. */
  #isElected({ id, log }: Watched, { hard: { term }, commit }: RaftState): void {
    const hasVoted = (voter: NodeId): boolean => {
      const { hard } = (this.#servers.get(voter) as Watched).disk;
      const isOnDisk = hard.term === term && hard.vote === id;
      return isOnDisk || this.#votes.get(`${voter}@${term}`) === id;
    };
    // or nobody has committed yet that it does not vote
    const mayLead = log.since(commit).some((one) => isVoter(one.configuration, id));
    rule(mayLead, `n${id}, which does not vote, leads term ${term}`);
    const { configuration } = log.latest;
    rule(isEnough(configuration, hasVoted), `n${id} leads term ${term} without the votes`);
  }

  #matches({ id, log }: Watched, index: Index, term: Term): void {
    const hash = log.hashAt(index) as number;
    const name = `${index}/${term}`;
    const known = this.#histories.get(name) ?? hash;
    rule(known === hash, `log matching: n${id} holds ${name} after another history`);
    this.#histories.set(name, hash);
  }

  /** What a leader takes a follower to have is on the follower's disk, unless that has moved on. */
  #countsRightly({ id, log }: Watched, before: StateSummary, { role, hard }: RaftState): void {
    if (role.name !== 'leader') return;
    for (const [peer, { match }] of role.progress) {
      if (match === (before.matches.get(peer) ?? 0) || this.#forgotten.has(peer)) continue;
      const { disk } = this.#servers.get(peer) as Watched;
      const holds = disk.hard.term > hard.term || disk.log.hashAt(match) === log.hashAt(match);
      rule(holds, `n${id} believes that n${peer} has ${match} entries of its log`);
    }
  }

  /** Of what leaders of later terms have committed an old term's candidate need know nothing. */
  #isComplete({ id, log }: Watched, term: Term): void {
    const index = this.#by.findLastIndex((by) => by < term);
    this.#agrees(log, index, `leader completeness: the log of n${id}, leader of term ${term},`);
  }

  #commit(
    { id, log }: Watched,
    index: Index,
    before: StateSummary,
    { role, hard, commit }: RaftState,
  ): void {
    const hasLed = role.name === 'leader' || before.role === 'leader';
    rule(hasLed, `n${id}, a ${role.name}, is the first to call ${index} committed`);
    const hash = log.hashAt(commit) as number;
    const holds = (voter: NodeId): boolean =>
      this.#servers.get(voter)?.disk.log.hashAt(commit) === hash;
    // what was changed in this very turn may have been changed before or after
    const isDurable = log
      .since(before.last.index)
      .some(({ configuration }) => isEnough(configuration, holds));
    rule(isDurable, `n${id} commits ${commit}, which is not on the disks of a quorum`);
    this.log.put(log.entries.slice(index - 1, index));
    this.#by[index] = hard.term;
    const changed = log.configurations.find((one) => one.index === index);
    if (changed) this.versions.commits(changed.configuration);
  }

  #agrees(log: History, index: Index, whose: string): void {
    const isAlike = log.hashAt(index) === this.log.hashAt(index);
    rule(isAlike, `${whose} does not hold the committed entry ${index}/${this.log.termAt(index)}`);
  }

  /** Votes, acknowledgements and the word of a leader rest on its disk when they leave, unless their term is over. */
  leaves({ id, disk }: Watched, { envelope: { to, message: m }, proof }: Oath): void {
    if (!VOUCHING.has(m.kind)) return;
    const { hard, log } = disk;
    rule(hard.term >= m.term, `n${id} speaks in term ${m.term}, its disk is in ${hard.term}`);
    const candidate = m.kind === 'RequestVote' ? id : to;
    if (m.kind === 'RequestVote' || (m.kind === 'RequestVoteReply' && m.granted)) {
      this.#votesFor(id, candidate, m.term);
      const isOnDisk = hard.term > m.term || hard.vote === candidate;
      rule(isOnDisk, `n${id} votes for n${candidate} without the vote on its disk`);
    }
    if (m.kind === 'AppendEntriesReply' && m.result === 'matched') {
      const isOnDisk = hard.term > m.term || log.hashAt(m.index) === proof;
      rule(isOnDisk, `n${id} acknowledges ${m.index}, which its disk lacks`);
    }
  }

  #votesFor(voter: NodeId, candidate: NodeId, term: Term): void {
    const name = `${voter}@${term}`;
    const other = this.#votes.get(name) ?? candidate;
    rule(other === candidate, `n${voter} votes for n${other} and for n${candidate} in ${term}`);
    this.#votes.set(name, candidate);
  }

  /** A server applies an entry that it has on disk. */
  applies({ id, disk }: Watched, index: Index): void {
    rule(index <= this.committed, `n${id} applies ${index}, which nobody has committed`);
    this.#agrees(disk.log, index, `state machine safety: the disk of n${id}`);
  }

  /** All that was acknowledged is in the log of this server. */
  remembers({ id, log }: Watched): void {
    this.#agrees(log, this.committed, `after all, n${id}`);
  }
}
