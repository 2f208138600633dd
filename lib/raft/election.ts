import { fraction } from '../util/random.ts';
import { forgetCongestion } from './busy-peers.ts';
import { canFailOver, endFailover, hasHeadStart, onFailoverPreVote } from './failover.ts';
import { becomeLeader } from './leader.ts';
import { isVoter, tally, votersOf } from './membership/quorum.ts';
import type { Message } from './message.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import { rejectReads } from './read-index.ts';
import { nextTerm } from './restore.ts';
import {
  isElectable,
  leaderOf,
  type RaftState,
  rememberHandOvers,
  restartElectionTimer,
} from './state/state.ts';
import { isUpToDate, type NodeId, type Term } from './types.ts';

/** A voter may have to finish one sync before it starts the one with its vote. */
const SYNCS_PER_VOTE = 2;
/** A longer sync, in maximum election timeouts, was probably a stall that will not recur. */
const SYNC_TIMEOUTS_MAX = 2;

/**
 * Starts the pre-vote phase, which asks the voters whether this node could win an election. No node
 * changes its term or vote in this phase, so a node that returns from a partition cannot disrupt
 * the cluster (thesis §9.6).
 */
export function preCampaign(state: RaftState, out: OutputBuilder): void {
  state.role = { name: 'precandidate', votes: new Map() };
  restartElectionTimer(state);
  const term = state.hard.term + 1;
  sendToVoters(state, { kind: 'PreVote', term, last: state.log.last }, out);
  countVote(state, state.id, true, out);
}

/**
 * Starts an election immediately because the leader is transferring leadership to this node (thesis
 * §3.10). The pre-vote phase is skipped, since the leader has already brought this node's log up to
 * date. A learner ignores the message.
 */
export const onTimeoutNow: MessageHandler<'TimeoutNow'> = (state, _from, m, out) => {
  const { role, configuration, id } = state;
  if (role.name !== 'follower' && role.name !== 'precandidate') return;
  if (m.handOvers) rememberHandOvers(state, m.handOvers);
  if (isVoter(configuration, id)) campaign(state, out, true);
};

/**
 * Starts an election in a new term (thesis §3.4). The candidate votes for itself, but that vote
 * counts only once it is durable (see `countOwnVote`).
 */
function campaign(state: RaftState, out: OutputBuilder, isTransfer = false): void {
  state.hard = { term: nextTerm(state), vote: state.id };
  state.role = { name: 'candidate', votes: new Map() };
  endFailover(state);
  forgetCongestion(state);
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
 * Replies to a pre-vote without changing the term, the vote or the election timer. The pre-vote is
 * granted if the sender's log is up to date and this node has no recent leader (thesis §9.6).
 *
 * If two nodes are in the pre-vote phase at the same time, both could succeed and then split the
 * real vote. To break the tie, the node with the higher ID returns to the follower role. During a
 * fast failover, so does a node whose log is behind, and a node with a head start does not.
 */
export const onPreVote: MessageHandler<'PreVote'> = (state, from, m, out) => {
  const { term } = state.hard;
  const granted =
    m.term > term &&
    isElectable(state, m.last) &&
    !hasRecentLeader(state, from) &&
    !hasHeadStart(state, from, m);
  out.send(from, { kind: 'PreVoteReply', term: granted ? m.term : term, granted });
  const isRivalPrecandidate =
    state.role.name === 'precandidate' && isVoter(state.configuration, from);
  const isFailover = canFailOver(state);
  const yields = from < state.id || (isFailover && !isUpToDate(state.log.last, m.last));
  if (granted && isRivalPrecandidate && yields) becomeFollower(state, term, null, out);
  if (isFailover) onFailoverPreVote(state, from, m);
};

export const onPreVoteReply: MessageHandler<'PreVoteReply'> = (state, from, m, out) => {
  if (state.role.name !== 'precandidate') return;
  if (!m.granted || m.term === state.hard.term + 1) countVote(state, from, m.granted, out);
};

/**
 * Grants at most one vote per term, and only to a candidate whose log is at least as up to date as
 * this node's (thesis §3.4, §3.6.1).
 *
 * A node with a recent leader ignores the request and does not adopt its term, so a removed or
 * partitioned node cannot depose a working leader (thesis §4.2.3). An election that the leader
 * itself requested, as part of a transfer, is exempt.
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
 * Counts a candidate's vote for itself once the write that contains it is durable. Its RequestVote
 * messages were held back until this write finished, so the election timer restarts here.
 */
export function countOwnVote(state: RaftState, persistedTerm: Term, out: OutputBuilder): void {
  if (state.role.name !== 'candidate' || persistedTerm !== state.hard.term) return;
  if (!state.role.votes.has(state.id)) restartElectionTimer(state);
  countVote(state, state.id, true, out);
}

/**
 * Extends the election timeout once a new term or vote is durable, because the syncs of the other
 * nodes may take as long as this one did. The random part grows too, to keep split votes rare.
 */
export function allowForSyncs(state: RaftState, persistedTerm: Term): void {
  const { hardStateSince, hard, now, settings } = state;
  if (hardStateSince === null || persistedTerm !== hard.term) return;
  state.hardStateSince = null;
  if (leaderOf(state) !== null) return;
  const syncMs = Math.min(now - hardStateSince, SYNC_TIMEOUTS_MAX * settings.electionMsMax);
  state.electionDeadline += SYNCS_PER_VOTE * syncMs * (1 + fraction(state.random));
}

/**
 * Records a vote or pre-vote. Winning the pre-vote starts an election, winning the election makes
 * this node the leader, and losing either makes it a follower.
 */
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

/**
 * Makes this node a follower in `term`. The vote is cleared only if the term changes.
 *
 * @param leader The leader of `term`, or null if it is not known yet.
 */
export function becomeFollower(
  state: RaftState,
  term: Term,
  leader: NodeId | null,
  out: OutputBuilder,
): void {
  const previous = state.role;
  if (term !== state.hard.term) {
    state.hard = { term, vote: null };
    forgetCongestion(state);
  }
  // Keep the last contact time across terms: the previous leader may still hold a lease that relies
  // on this node not voting for another candidate.
  const previousContactAt =
    previous.name === 'follower' ? previous.lastContactAt : Number.NEGATIVE_INFINITY;
  const lastContactAt = leader === null ? previousContactAt : state.now;
  state.role = { name: 'follower', leader, lastContactAt };
  if (previous.name !== 'follower' || leader !== null) restartElectionTimer(state);
  if (previous.name === 'leader') rejectReads(previous.reads, out);
}

/**
 * Returns true if this node is the leader or has heard from one within the minimum election
 * timeout. Such a node supports no other candidate (leader stickiness, thesis §4.2.3).
 *
 * A request from the known leader itself is exempt: if it is campaigning, it has restarted or
 * stepped down. A node that has lost its connection to the leader may be exempt too (see
 * failover.ts).
 */
function hasRecentLeader(state: RaftState, candidate: NodeId): boolean {
  const { role, now, settings } = state;
  if (role.name === 'leader') return true;
  if (role.name !== 'follower' || role.leader === candidate || canFailOver(state)) return false;
  return now - role.lastContactAt < settings.electionMsMin;
}
