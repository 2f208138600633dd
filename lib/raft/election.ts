import { becomeLeader } from './leader.ts';
import { isVoter, tally, votersOf } from './membership/quorum.ts';
import type { Message } from './message.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import { rejectReads } from './read-index.ts';
import { isElectable, leaderOf, type RaftState, restartElectionTimer } from './state/state.ts';
import type { NodeId, Term } from './types.ts';

/** Asks whether an election could be won; nothing changes for anybody (thesis §9.6). */
export function preCampaign(state: RaftState, out: OutputBuilder): void {
  state.role = { name: 'precandidate', votes: new Map() };
  restartElectionTimer(state);
  const term = state.hard.term + 1;
  sendToVoters(state, { kind: 'PreVote', term, last: state.log.last }, out);
  countVote(state, state.id, true, out);
}

/**
 * The leader wants this server to lead after it (thesis §3.10). There is nothing to ask before: the
 * leader has seen to it that the log is complete. Learners cannot lead.
 */
export function onTimeoutNow(state: RaftState, out: OutputBuilder): void {
  const { role, configuration, id } = state;
  if (role.name !== 'follower' && role.name !== 'precandidate') return;
  if (isVoter(configuration, id)) campaign(state, out, true);
}

/** Stands for election in a new term (thesis §3.4). The own vote counts once it is durable. */
function campaign(state: RaftState, out: OutputBuilder, isTransfer = false): void {
  state.hard = { term: state.hard.term + 1, vote: state.id };
  state.role = { name: 'candidate', votes: new Map() };
  restartElectionTimer(state);
  const { term } = state.hard;
  const request = { kind: 'RequestVote', term, last: state.log.last } as const;
  sendToVoters(state, isTransfer ? { ...request, isTransfer } : request, out);
}

function sendToVoters(
  state: RaftState,
  request: Message<'PreVote' | 'RequestVote'>,
  out: OutputBuilder,
): void {
  for (const id of votersOf(state.configuration)) if (id !== state.id) out.send(id, request);
}

/**
 * Answers without changing anything: not the term, not the vote, not the timer. Granted if the
 * asker could lead and no leader has been heard for the shortest election timeout. Of two who ask at the same
 * time one steps back: both would be told that they could win, and then split the votes.
 */
export const onPreVote: MessageHandler<'PreVote'> = (state, from, m, out) => {
  const { term } = state.hard;
  const granted = m.term > term && isElectable(state, m.last) && !hasRecentLeader(state, from);
  out.send(from, { kind: 'PreVoteReply', term: granted ? m.term : term, granted });
  const isRival = state.role.name === 'precandidate' && isVoter(state.configuration, from);
  if (granted && isRival && from < state.id) becomeFollower(state, term, null, out);
};

export const onPreVoteReply: MessageHandler<'PreVoteReply'> = (state, from, m, out) => {
  if (state.role.name !== 'precandidate') return;
  if (!m.granted || m.term === state.hard.term + 1) countVote(state, from, m.granted, out);
};

/**
 * One vote per term, for a candidate whose log is at least as up to date (thesis §3.4, §3.6.1).
 * Whoever hears from a leader does not even take notice of the term (§4.2.3), unless that leader
 * itself wants the election.
 */
export const onRequestVote: MessageHandler<'RequestVote'> = (state, from, m, out) => {
  const wouldDisrupt = m.term > state.hard.term || leaderOf(state) === null;
  if (wouldDisrupt && !m.isTransfer && hasRecentLeader(state, from)) return;
  if (m.term > state.hard.term) becomeFollower(state, m.term, null, out);
  const { term, vote } = state.hard;
  const canVote = vote === null || vote === from;
  const granted = m.term === term && canVote && isElectable(state, m.last);
  if (granted) {
    if (vote === null) state.hard = { term, vote: from };
    restartElectionTimer(state);
  }
  out.send(from, { kind: 'RequestVoteReply', term, granted });
};

export const onRequestVoteReply: MessageHandler<'RequestVoteReply'> = (state, from, m, out) => {
  if (state.role.name === 'candidate') countVote(state, from, m.granted, out);
};

/**
 * A write is durable: if it held this candidate's vote for itself, that vote counts now, and others are asked
 * for theirs only now.
 */
export function countOwnVote(state: RaftState, persistedTerm: Term, out: OutputBuilder): void {
  if (state.role.name !== 'candidate' || persistedTerm !== state.hard.term) return;
  if (!state.role.votes.has(state.id)) restartElectionTimer(state);
  countVote(state, state.id, true, out);
}

/** A pre-vote or a vote. With a quorum of the one a server campaigns, and with one of the other it leads. */
function countVote(state: RaftState, voter: NodeId, granted: boolean, out: OutputBuilder): void {
  const { role } = state;
  if (role.name !== 'precandidate' && role.name !== 'candidate') return;
  role.votes.set(voter, granted);
  const result = tally(state.configuration, role.votes);
  if (result === 'lost') becomeFollower(state, state.hard.term, null, out);
  if (result !== 'won') return;
  if (role.name === 'precandidate') campaign(state, out);
  else becomeLeader(state);
}

/** Follows `leader`, or nobody yet, in `term`. The vote of the term is kept if the term stays. */
export function becomeFollower(
  state: RaftState,
  term: Term,
  leader: NodeId | null,
  out: OutputBuilder,
): void {
  const previous = state.role;
  if (term !== state.hard.term) state.hard = { term, vote: null };
  // Whoever was heard may read by a lease that counts on this server, so loyalty outlives the term.
  const previousContactAt =
    previous.name === 'follower' ? previous.lastContactAt : Number.NEGATIVE_INFINITY;
  const lastContactAt = leader === null ? previousContactAt : state.now;
  state.role = { name: 'follower', leader, lastContactAt };
  if (previous.name !== 'follower' || leader !== null) restartElectionTimer(state);
  if (previous.name === 'leader') rejectReads(previous.reads, out);
}

/**
 * True while this server hears from a leader, so that a server which cannot cannot disturb it. The
 * leader that is heard may itself ask: it has restarted, and would know best.
 */
function hasRecentLeader(state: RaftState, candidate: NodeId): boolean {
  const { role, now, settings } = state;
  if (role.name === 'leader') return true;
  if (role.name !== 'follower' || role.leader === candidate) return false;
  return now - role.lastContactAt < settings.electionMsMin;
}
