import { becomeFollower } from './election.ts';
import { sendHeartbeatIfDue } from './heartbeat.ts';
import { appendClockBeforeTransfer, onExpiryDue } from './log-clock.ts';
import type { InputHandler, OutputBuilder, RaftRejectionReason } from './output.ts';
import { replicate } from './replication.ts';
import { hasLostVote } from './state/configurations.ts';
import { trustedMatch } from './state/progress.ts';
import { type Leader, type LeadershipTransfer, leaderOf, type RaftState } from './state/state.ts';
import type { NodeId } from './types.ts';

/** A hand-over may take this many maximum election timeouts, because each turn of its leader is late. */
const HAND_OVER_TIMEOUTS = 5;

/**
 * Starts a leadership transfer (thesis §3.10). A request for the target of the current transfer
 * joins that transfer without extending its deadline. A request for a different target replaces it.
 * A transfer to the leader itself succeeds immediately.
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
  // A removed or demoted leader must step down, so new requests may not replace its transfer.
  if (hasLostVote(state)) return out.reject([requestId], 'Transferring');
  if (transfer) abortTransfer(state, transfer, 'TransferReplaced', out);
  if (to === id) {
    out.transferred.push({ requestIds: [requestId], leader: id, term: hard.term });
    return;
  }
  appendClockBeforeTransfer(state, role);
  startTransfer(state, role, to, [requestId]);
};

/** Starts the transfer of a slow leader, which is the last of `handOvers` in a row. */
export function startHandOver(state: RaftState, leader: Leader, handOvers: number): void {
  appendClockBeforeTransfer(state, leader);
  startTransfer(state, leader, null, [], handOvers);
}

/**
 * Records a new transfer and schedules an immediate heartbeat, which the target must acknowledge.
 *
 * @param requestIds Empty if the leader starts the transfer itself.
 */
function startTransfer(
  state: RaftState,
  leader: Leader,
  to: NodeId | null,
  requestIds: number[],
  handOvers = 0,
): void {
  const { hard, now, settings } = state;
  const deadline = now + (handOvers > 0 ? HAND_OVER_TIMEOUTS : 1) * settings.electionMsMax;
  const round = leader.round + 1;
  state.transfer = {
    to,
    requestIds,
    term: hard.term,
    deadline,
    round,
    handOvers,
    sentTimeoutNow: false,
  };
  leader.nextHeartbeatAt = now;
}

/**
 * Advances the current transfer at the end of a turn: sends TimeoutNow once the target is ready, or
 * reports the result.
 */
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
  const { handOvers } = transfer;
  out.send(to, { kind: 'TimeoutNow', term: hard.term, ...(handOvers > 0 && { handOvers }) });
}

/**
 * Returns the target if it is ready to win an election, or null. If the transfer has no target,
 * returns the first voter that is ready.
 */
function findReadyTarget(
  { log, commit, configuration, id: self }: RaftState,
  leader: Leader,
  transfer: LeadershipTransfer,
) {
  if (commit < log.last.index) return null;
  const candidates = transfer.to === null ? configuration.voters : [transfer.to];
  const isReady = (id: NodeId): boolean => {
    const progress = leader.progress.get(id);
    return trustedMatch(progress) === log.last.index && (progress?.round ?? 0) >= transfer.round;
  };
  const ready = candidates.filter(isReady);
  // Hand-overs go up the IDs, so that two slow nodes do not just choose each other.
  const higher = transfer.handOvers > 0 ? ready.find((id) => id > self) : undefined;
  return higher ?? ready[0] ?? null;
}

/** Reports the result of a transfer after this node has stepped down, as soon as it is known. */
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

/** Aborts the transfer if `peer` is its target, instead of waiting for the deadline. */
export function onTargetUnreachable(state: RaftState, peer: NodeId, out: OutputBuilder): void {
  const { transfer, role } = state;
  if (role.name === 'leader' && transfer?.to === peer)
    abortTransfer(state, transfer, 'NotReady', out);
}

/**
 * Ends a transfer that did not succeed.
 *
 * @param reason The rejection reason if TimeoutNow has not been sent. If it has, the target may
 * still win, so the reason is `TransferUnknown`.
 */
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
  // Clock entries were suspended after TimeoutNow was sent, so append one for any TTLs now due.
  onExpiryDue(state);
  replicate(state, role, out);
}

/**
 * Returns true if `to` is in `configuration.voters`, which excludes learners and outgoing voters.
 * If `to` is null, returns true if that list contains any node other than this one.
 */
function isValidTarget({ configuration, id }: RaftState, to: NodeId | null): boolean {
  return configuration.voters.some((voter) => (to === null ? voter !== id : voter === to));
}

/**
 * Starts a transfer once this leader's removal or demotion is committed. Until then, it keeps
 * leading without counting itself toward quorums (thesis §4.2.2).
 *
 * Transferring leadership, instead of simply stepping down, ensures that the next candidate has the
 * whole log. It can win immediately, so the cluster does not wait for an election timeout (thesis
 * §3.10).
 */
export function transferIfNotVoter(state: RaftState, leader: Leader, out: OutputBuilder): void {
  if (!hasLostVote(state) || state.transfer !== null) return;
  appendClockBeforeTransfer(state, leader);
  replicate(state, leader, out);
  startTransfer(state, leader, null, []);
  sendHeartbeatIfDue(state, leader, out);
}

/**
 * Makes a removed or demoted leader step down once it has sent TimeoutNow or its transfer has
 * failed.
 */
export function stepDownIfNotVoter(state: RaftState, out: OutputBuilder): void {
  if (state.role.name !== 'leader' || !hasLostVote(state)) return;
  if (state.transfer?.sentTimeoutNow ?? true) becomeFollower(state, state.hard.term, null, out);
}
