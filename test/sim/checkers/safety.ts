import type { StateSummary } from '../../../lib/diagnostics/invariants.ts';
import { isVoter } from '../../../lib/raft/membership/quorum.ts';
import type { Envelope, Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { RaftState } from '../../../lib/raft/state/state.ts';
import type { Configuration, HardState, Index, NodeId, Term } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { HashedLog, type ObservedNode } from './hashed-log.ts';
import { checkChangeComplete, checkMembership, isQuorum, VersionChecker } from './members.ts';

export type { DurableState, ObservedNode } from './hashed-log.ts';

/** A message that is being sent, and what must be durable by then. */
export type OutgoingMessage = {
  readonly envelope: Envelope;
  /** The hash of the log prefix that the message acknowledges, or null if it acknowledges none. */
  readonly ackedHash: number | null;
  /** The cluster version that the message is encoded for. Defaults to the oldest. */
  readonly version?: number;
};

const DISK_DEPENDENT_KINDS: ReadonlySet<Message['kind']> = new Set([
  'RequestVote',
  'RequestVoteReply',
  'AppendEntries',
  'AppendEntriesReply',
]);

/** Checks the Raft safety properties that span several nodes or turns (thesis figure 3.2). */
export class Oracle {
  readonly #nodes: ReadonlyMap<NodeId, ObservedNode>;
  /** Nodes whose data was lost, rolled back or copied, so that their disks cannot be checked. */
  readonly #untrusted: ReadonlySet<NodeId>;
  readonly versions = new VersionChecker();
  readonly #leaders = new Map<Term, NodeId>();
  /** The hash of the log up to each entry, keyed by `index/term`. */
  readonly #prefixHashes = new Map<string, number>();
  /** The candidate that received each vote, keyed by `voter@term`. */
  readonly #votes = new Map<string, NodeId>();
  /** All committed entries. */
  readonly log: HashedLog;
  /** For each committed entry, the term of the leader that committed it. */
  readonly #commitTerms: Term[] = [0];
  /** The highest term in which any node started an election. */
  #lastElectionTerm: Term = 0;

  constructor(
    nodes: ReadonlyMap<NodeId, ObservedNode>,
    untrusted: ReadonlySet<NodeId>,
    configuration: Configuration,
  ) {
    this.#nodes = nodes;
    this.#untrusted = untrusted;
    this.log = new HashedLog(configuration);
  }

  get committed(): Index {
    return this.log.last;
  }

  /** Checks one turn of a node. The node's log must already include the entries of that turn. */
  checkTurn(node: ObservedNode, before: StateSummary, output: Output): void {
    const { state, status, write, messages, heartbeat, reconfigured } = output;
    const { id } = node;
    const { role } = state;
    const leader = role.name === 'follower' ? role.leader : role.name === 'leader' ? id : null;
    invariant(status.leader === leader, `n${id} wrongly reports n${status.leader} as the leader`);
    if (state.hard.term > before.hard.term) this.#checkTerm(id, state.hard);
    for (const { message } of messages) {
      if (message.kind === 'AppendEntries') this.#checkSingleLeader(id, message.term);
    }
    if (heartbeat) this.#checkSingleLeader(id, heartbeat.term);
    for (const { index, term } of write?.entries ?? []) this.#checkLogMatching(node, index, term);
    if (state.role.name === 'leader') {
      this.#checkSingleLeader(id, state.hard.term);
      if (before.role !== 'leader' || before.hard.term !== state.hard.term) {
        this.#checkElected(node, state);
        this.#checkLeaderCompleteness(node, state.hard.term);
      }
    }
    checkMembership(node, before, state, this.versions);
    for (const { index } of reconfigured) checkChangeComplete(node, index, state);
    this.#checkMatchIndexes(node, before, state);
    for (let index = before.commit + 1; index <= state.commit; index += 1) {
      if (index > this.committed) this.#recordCommit(node, index, before, state);
      this.#checkCommittedPrefix(node.log, index, `the committed log of n${id}`);
    }
  }

  /** Checks that a node enters only a term in which some node started an election. */
  #checkTerm(id: NodeId, { term, vote }: HardState): void {
    if (vote === id) this.#lastElectionTerm = Math.max(this.#lastElectionTerm, term);
    const stored = [...this.#nodes.values()].map(({ disk }) => disk.hard.term);
    const known = Math.max(this.#lastElectionTerm, ...stored);
    invariant(term <= known, `n${id} entered term ${term}, in which no node started an election`);
  }

  #checkSingleLeader(id: NodeId, term: Term): void {
    const other = this.#leaders.get(term) ?? id;
    invariant(
      other === id,
      `election safety: n${other} and n${id} are both leader of term ${term}`,
    );
    this.#leaders.set(term, id);
  }

  /**
   * Checks that a new leader has a quorum of votes. A vote counts if it was sent, or if it is on
   * the voter's disk, because the message may have been lost.
   */
  #checkElected({ id, log }: ObservedNode, { hard: { term }, commit }: RaftState): void {
    const hasVoted = (voter: NodeId): boolean => {
      const { hard } = (this.#nodes.get(voter) as ObservedNode).disk;
      const isOnDisk = hard.term === term && hard.vote === id;
      return isOnDisk || this.#votes.get(`${voter}@${term}`) === id;
    };
    // A demoted node may become leader as long as its demotion is not committed.
    const mayLead = log.configurationsSince(commit).some((item) => isVoter(item.configuration, id));
    invariant(mayLead, `n${id} became leader of term ${term}, but is not a voter`);
    const { configuration } = log.latestConfiguration;
    invariant(
      isQuorum(configuration, hasVoted),
      `n${id} became leader of term ${term} without a quorum of votes`,
    );
  }

  #checkLogMatching({ id, log }: ObservedNode, index: Index, term: Term): void {
    const hash = log.hashAt(index) as number;
    const name = `${index}/${term}`;
    const known = this.#prefixHashes.get(name) ?? hash;
    invariant(known === hash, `log matching: n${id} has entry ${name} with a different prefix`);
    this.#prefixHashes.set(name, hash);
  }

  /**
   * Checks that each match index is on the follower's disk, unless the follower is in a later term.
   */
  #checkMatchIndexes(
    { id, log }: ObservedNode,
    before: StateSummary,
    { role, hard }: RaftState,
  ): void {
    if (role.name !== 'leader') return;
    for (const [peer, { match }] of role.progress) {
      if (match === (before.matches.get(peer) ?? 0) || this.#untrusted.has(peer)) continue;
      const { disk } = this.#nodes.get(peer) as ObservedNode;
      const holds = disk.hard.term > hard.term || disk.log.hashAt(match) === log.hashAt(match);
      invariant(
        holds,
        `n${id} has match index ${match} for n${peer}, whose disk lacks those entries`,
      );
    }
  }

  /**
   * Checks that a new leader has every entry committed in an earlier term. It need not have entries
   * that were committed in later terms.
   */
  #checkLeaderCompleteness({ id, log }: ObservedNode, term: Term): void {
    const index = this.#commitTerms.findLastIndex((commitTerm) => commitTerm < term);
    this.#checkCommittedPrefix(
      log,
      index,
      `leader completeness: the log of n${id}, leader of term ${term},`,
    );
  }

  #recordCommit(
    { id, log }: ObservedNode,
    index: Index,
    before: StateSummary,
    { role, hard, commit }: RaftState,
  ): void {
    const wasLeader = role.name === 'leader' || before.role === 'leader';
    invariant(
      wasLeader,
      `n${id} committed index ${index} as a ${role.name}, before any leader did`,
    );
    const hash = log.hashAt(commit) as number;
    const holds = (voter: NodeId): boolean =>
      this.#nodes.get(voter)?.disk.log.hashAt(commit) === hash;
    // If this turn changed the configuration, the commit may have used the old or the new one.
    const isDurable = log
      .configurationsSince(before.last.index)
      .some(({ configuration }) => isQuorum(configuration, holds));
    invariant(isDurable, `n${id} committed index ${commit}, which is not on the disks of a quorum`);
    this.log.put(log.entries.slice(index - 1, index));
    this.#commitTerms[index] = hard.term;
    const changed = log.configurations.find((item) => item.index === index);
    if (changed) this.versions.recordCommit(changed.configuration);
  }

  #checkCommittedPrefix(log: HashedLog, index: Index, description: string): void {
    const isSame = log.hashAt(index) === this.log.hashAt(index);
    invariant(
      isSame,
      `${description} lacks the committed entry ${index}/${this.log.termAt(index)}`,
    );
  }

  /**
   * Checks that the term, vote and entries behind a message are durable when it is sent, unless the
   * sender's disk is already in a later term.
   */
  checkSend(
    { id, disk }: ObservedNode,
    { envelope: { to, message: m }, ackedHash }: OutgoingMessage,
  ): void {
    if (!DISK_DEPENDENT_KINDS.has(m.kind)) return;
    const { hard, log } = disk;
    invariant(
      hard.term >= m.term,
      `n${id} sent a message in term ${m.term}, but its disk is in term ${hard.term}`,
    );
    const candidate = m.kind === 'RequestVote' ? id : to;
    if (m.kind === 'RequestVote' || (m.kind === 'RequestVoteReply' && m.granted)) {
      this.#recordVote(id, candidate, m.term);
      const isOnDisk = hard.term > m.term || hard.vote === candidate;
      invariant(isOnDisk, `n${id} voted for n${candidate} before the vote was durable`);
    }
    if (m.kind === 'AppendEntriesReply' && m.result === 'matched') {
      const isOnDisk = hard.term > m.term || log.hashAt(m.index) === ackedHash;
      invariant(isOnDisk, `n${id} acknowledged index ${m.index}, which its disk lacks`);
    }
  }

  #recordVote(voter: NodeId, candidate: NodeId, term: Term): void {
    const name = `${voter}@${term}`;
    const other = this.#votes.get(name) ?? candidate;
    invariant(
      other === candidate,
      `n${voter} voted for both n${other} and n${candidate} in term ${term}`,
    );
    this.#votes.set(name, candidate);
  }

  /** Checks that a node applies only committed entries that are on its own disk. */
  checkApply({ id, disk }: ObservedNode, index: Index): void {
    invariant(index <= this.committed, `n${id} applied index ${index}, which is not committed`);
    this.#checkCommittedPrefix(disk.log, index, `state machine safety: the disk of n${id}`);
  }

  /** Checks that the node's log contains every committed entry. */
  checkHasCommitted({ id, log }: ObservedNode): void {
    this.#checkCommittedPrefix(log, this.committed, `durability: the final log of n${id}`);
  }
}
