import { becomeFollower } from './election.ts';
import { beatIfDue } from './heartbeat.ts';
import { clockHandover, onElapsed } from './log-clock.ts';
import type { Draft, OnInput, RefusalReason } from './output.ts';
import { replicate } from './replication.ts';
import { isOut } from './state/configurations.ts';
import { heldBy } from './state/progress.ts';
import { type Leader, leaderOf, type RaftState, type Transfer } from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * Somebody wants another server to lead, or the one that leads. A later wish replaces an earlier one; the
 * same wish joins it, and does not get more time.
 */
export const onTransferAsked: OnInput<'TransferAsked'> = (state, { token, to }, out) => {
  const { role, transfer, hard, id } = state;
  if (role.name !== 'leader') return out.refuse([token], 'NotLeader');
  if (to !== id && !canLead(state, to)) return out.refuse([token], 'NotAMember');
  if (transfer && (to === null || transfer.to === to)) {
    transfer.tokens.push(token);
    return;
  }
  // who leaves must not be kept by wishes
  if (isOut(state)) return out.refuse([token], 'Transferring');
  if (transfer) giveUp(state, transfer, 'TransferReplaced', out);
  if (to === id) {
    out.transferred.push({ tokens: [token], leader: id, term: hard.term });
    return;
  }
  clockHandover(state, role);
  beginTransfer(state, role, to, [token]);
};

/** @param tokens none if the leader itself wants it, because it is out. */
function beginTransfer(
  state: RaftState,
  leader: Leader,
  to: NodeId | null,
  tokens: number[],
): void {
  const { hard, now, settings } = state;
  const until = now + settings.electionMsMax;
  const round = leader.round + 1;
  state.transfer = { to, tokens, term: hard.term, until, round, isSent: false };
  leader.beatAt = now;
}

/** Goes on with a transfer as far as this turn allows; the last thing of the turn. */
export function mindTransfer(state: RaftState, out: Draft): void {
  const { transfer, role, hard, now } = state;
  if (!transfer) return;
  if (role.name !== 'leader' || hard.term !== transfer.term) {
    return mindLostOffice(state, transfer, out);
  }
  if (!canLead(state, transfer.to)) return giveUp(state, transfer, 'NotAMember', out);
  if (now >= transfer.until) return giveUp(state, transfer, 'NotReady', out);
  if (transfer.isSent) return;
  const to = findReady(state, role, transfer);
  if (to === null) return;
  transfer.to = to;
  transfer.isSent = true;
  role.hasNominated = true;
  out.say(to, { kind: 'TimeoutNow', term: hard.term });
}

/** The target, if it could win an election now; of all voters the first that could, if it is open. */
function findReady({ log, commit, configuration }: RaftState, leader: Leader, transfer: Transfer) {
  if (commit < log.last.index) return null;
  const wanted = transfer.to === null ? configuration.voters : [transfer.to];
  const isReady = (id: NodeId): boolean => {
    const progress = leader.progress.get(id);
    return heldBy(progress) === log.last.index && (progress?.round ?? 0) >= transfer.round;
  };
  return wanted.find(isReady) ?? null;
}

/** This server leads no more: mostly because the target does. */
function mindLostOffice(state: RaftState, transfer: Transfer, out: Draft): void {
  const { hard, now } = state;
  const leader = leaderOf(state);
  const isOver = leader !== null && hard.term > transfer.term;
  if (isOver && leader === transfer.to) {
    state.transfer = null;
    out.transferred.push({ tokens: transfer.tokens, leader, term: hard.term });
  } else if (isOver || !transfer.isSent || now >= transfer.until) {
    giveUp(state, transfer, 'NotLeader', out);
  }
}

/** There is no use in waiting for a target that mail does not reach. */
export function loseTarget(state: RaftState, peer: NodeId, out: Draft): void {
  const { transfer, role } = state;
  if (role.name === 'leader' && transfer?.to === peer) giveUp(state, transfer, 'NotReady', out);
}

/** @param reason what it is if TimeoutNow has not left, so that it never happens. */
function giveUp(state: RaftState, transfer: Transfer, reason: RefusalReason, out: Draft): void {
  const { role } = state;
  state.transfer = null;
  out.refuse(transfer.tokens, transfer.isSent ? 'TransferUnknown' : reason);
  if (!transfer.isSent || role.name !== 'leader') return;
  // what has ended since TimeoutNow left was not written, or the target could not have won
  onElapsed(state);
  replicate(state, role, out);
}

/** Whether `to`, or anybody else if that is null, can: no learner, and no voter that is about to leave. */
function canLead({ configuration, id }: RaftState, to: NodeId | null): boolean {
  return configuration.voters.some((voter) => (to === null ? voter !== id : voter === to));
}

/**
 * A leader that is no voter any more leads until that is committed, without counting itself (thesis
 * §4.2.2). Then it hands over like any other: it takes nothing new, and whichever voter first holds
 * all stands at once (§3.10). To leave earlier would be to leave voters behind of whom the one that
 * stands may lack an entry, and lose.
 */
export function retireIfOut(state: RaftState, leader: Leader, out: Draft): void {
  if (!isOut(state) || state.transfer !== null) return;
  clockHandover(state, leader);
  replicate(state, leader, out);
  beginTransfer(state, leader, null, []);
  beatIfDue(state, leader, out);
}

/** It leaves as soon as somebody was told to stand, or nobody could be in time. */
export function leaveIfRetired(state: RaftState, out: Draft): void {
  if (state.role.name !== 'leader' || !isOut(state)) return;
  if (state.transfer?.isSent ?? true) becomeFollower(state, state.hard.term, null, out);
}
