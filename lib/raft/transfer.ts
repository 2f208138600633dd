import { becomeFollower } from './election.ts';
import { sendHeartbeatIfDue } from './heartbeat.ts';
import { appendClockBeforeTransfer, onExpiryDue } from './log-clock.ts';
import type { InputHandler, OutputBuilder, RaftRejectionReason } from './output.ts';
import { replicate } from './replication.ts';
import { hasLostVote } from './state/configurations.ts';
import { trustedMatch } from './state/progress.ts';
import { type Leader, type LeadershipTransfer, leaderOf, type RaftState } from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * Somebody wants another server to lead, or the one that leads. A later wish replaces an earlier one; the
 * same wish joins it, and does not get more time.
 */
export const onTransferRequested: InputHandler<'TransferRequested'> = (
  state,
  { requestId, to },
  out,
) => {
  const { role, transfer, hard, id } = state;
  if (role.name !== 'leader') return out.reject([requestId], 'NotLeader');
  if (to !== id && !isValidTarget(state, to)) return out.reject([requestId], 'NotAMember');
  if (transfer && (to === null || transfer.to === to)) {
    transfer.requestIds.push(requestId);
    return;
  }
  // who leaves must not be kept by wishes
  if (hasLostVote(state)) return out.reject([requestId], 'Transferring');
  if (transfer) abortTransfer(state, transfer, 'TransferReplaced', out);
  if (to === id) {
    out.transferred.push({ requestIds: [requestId], leader: id, term: hard.term });
    return;
  }
  appendClockBeforeTransfer(state, role);
  startTransfer(state, role, to, [requestId]);
};

/** @param tokens none if the leader itself wants it, because it is out. */
function startTransfer(
  state: RaftState,
  leader: Leader,
  to: NodeId | null,
  requestIds: number[],
): void {
  const { hard, now, settings } = state;
  const deadline = now + settings.electionMsMax;
  const round = leader.round + 1;
  state.transfer = { to, requestIds, term: hard.term, deadline, round, sentTimeoutNow: false };
  leader.nextHeartbeatAt = now;
}

/** Goes on with a transfer as far as this turn allows; the last thing of the turn. */
export function advanceTransfer(state: RaftState, out: OutputBuilder): void {
  const { transfer, role, hard, now } = state;
  if (!transfer) return;
  if (role.name !== 'leader' || hard.term !== transfer.term) {
    return resolveAfterStepDown(state, transfer, out);
  }
  if (!isValidTarget(state, transfer.to)) return abortTransfer(state, transfer, 'NotAMember', out);
  if (now >= transfer.deadline) return abortTransfer(state, transfer, 'NotReady', out);
  if (transfer.sentTimeoutNow) return;
  const to = findReadyTarget(state, role, transfer);
  if (to === null) return;
  transfer.to = to;
  transfer.sentTimeoutNow = true;
  role.sentTimeoutNow = true;
  out.send(to, { kind: 'TimeoutNow', term: hard.term });
}

/** The target, if it could win an election now; of all voters the first that could, if it is open. */
function findReadyTarget(
  { log, commit, configuration }: RaftState,
  leader: Leader,
  transfer: LeadershipTransfer,
) {
  if (commit < log.last.index) return null;
  const candidates = transfer.to === null ? configuration.voters : [transfer.to];
  const isReady = (id: NodeId): boolean => {
    const progress = leader.progress.get(id);
    return trustedMatch(progress) === log.last.index && (progress?.round ?? 0) >= transfer.round;
  };
  return candidates.find(isReady) ?? null;
}

/** This server leads no more: mostly because the target does. */
function resolveAfterStepDown(
  state: RaftState,
  transfer: LeadershipTransfer,
  out: OutputBuilder,
): void {
  const { hard, now } = state;
  const leader = leaderOf(state);
  const hasNewLeader = leader !== null && hard.term > transfer.term;
  if (hasNewLeader && leader === transfer.to) {
    state.transfer = null;
    out.transferred.push({ requestIds: transfer.requestIds, leader, term: hard.term });
  } else if (hasNewLeader || !transfer.sentTimeoutNow || now >= transfer.deadline) {
    abortTransfer(state, transfer, 'NotLeader', out);
  }
}

/** There is no use in waiting for a target that mail does not reach. */
export function onTargetUnreachable(state: RaftState, peer: NodeId, out: OutputBuilder): void {
  const { transfer, role } = state;
  if (role.name === 'leader' && transfer?.to === peer)
    abortTransfer(state, transfer, 'NotReady', out);
}

/** @param reason what it is if TimeoutNow has not left, so that it never happens. */
function abortTransfer(
  state: RaftState,
  transfer: LeadershipTransfer,
  reason: RaftRejectionReason,
  out: OutputBuilder,
): void {
  const { role } = state;
  state.transfer = null;
  out.reject(transfer.requestIds, transfer.sentTimeoutNow ? 'TransferUnknown' : reason);
  if (!transfer.sentTimeoutNow || role.name !== 'leader') return;
  // what has ended since TimeoutNow left was not written, or the target could not have won
  onExpiryDue(state);
  replicate(state, role, out);
}

/** Whether `to`, or anybody else if that is null, can: no learner, and no voter that is about to leave. */
function isValidTarget({ configuration, id }: RaftState, to: NodeId | null): boolean {
  return configuration.voters.some((voter) => (to === null ? voter !== id : voter === to));
}

/**
 * A leader that is no voter any more leads until that is committed, without counting itself (thesis
 * §4.2.2). Then it hands over like any other: it takes nothing new, and whichever voter first holds
 * all stands at once (§3.10). To leave earlier would be to leave voters behind of whom the one that
 * stands may lack an entry, and lose.
 */
export function transferIfNotVoter(state: RaftState, leader: Leader, out: OutputBuilder): void {
  if (!hasLostVote(state) || state.transfer !== null) return;
  appendClockBeforeTransfer(state, leader);
  replicate(state, leader, out);
  startTransfer(state, leader, null, []);
  sendHeartbeatIfDue(state, leader, out);
}

/** It leaves as soon as somebody was told to stand, or nobody could be in time. */
export function stepDownIfNotVoter(state: RaftState, out: OutputBuilder): void {
  if (state.role.name !== 'leader' || !hasLostVote(state)) return;
  if (state.transfer?.sentTimeoutNow ?? true) becomeFollower(state, state.hard.term, null, out);
}
