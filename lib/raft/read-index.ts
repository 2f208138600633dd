import { createHeartbeat } from './heartbeat.ts';
import { confirmedRound, holdsLease } from './leader-lease.ts';
import { isQuorum, isVoter } from './membership/quorum.ts';
import type { InputHandler, OutputBuilder } from './output.ts';
import {
  durableCommitIndex,
  hasCommitted,
  type Leader,
  type RaftState,
  type ReadIndexState,
} from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * A heartbeat round that confirms reads first goes only to the followers that confirmed the
 * previous round (the fast quorum). The leader broadcasts the round if they have not replied within
 * `heartbeatMs / FAST_REPLY_DIVISOR`.
 */
const FAST_REPLY_DIVISOR = 25;

/**
 * Starts linearizable reads, which bypass the log using the ReadIndex protocol (thesis §6.4):
 *
 * 1. The leader records its commit index as the read index.
 * 2. It starts a new heartbeat round. Replies from a quorum prove that it was still the leader
 *    after the reads arrived. Replies to earlier rounds do not count.
 * 3. The runtime serves the reads once the state machine has applied the read index.
 *
 * One round confirms all reads that were waiting when it started. A lease read skips the round
 * while the leader holds a lease (see leader-lease.ts), and otherwise takes the same path.
 *
 * To save messages, a round first goes only to the fast quorum: the followers that confirmed the
 * previous round. The leader broadcasts the round if they have entries in flight or reply late.
 */
export const onReadIndexRequested: InputHandler<'ReadIndexRequested'> = (
  state,
  { requestIds, byLease },
  out,
) => {
  const { role } = state;
  if (role.name !== 'leader') return out.reject(requestIds, 'NotLeader');
  if (byLease) role.lease.lastReadAt = state.now;
  if (byLease && hasCommitted(state) && holdsLease(state, role)) {
    out.readable.push({ requestIds, index: durableCommitIndex(state) });
    return;
  }
  for (const requestId of requestIds) role.reads.waiting.push(requestId);
};

/** Reports the in-flight reads as readable if a quorum has acknowledged their round. */
export function confirmReads(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { inflight } = leader.reads;
  if (!inflight || confirmedRound(state, leader) < inflight.round) return;
  leader.reads.inflight = null;
  leader.reads.fastQuorum = findQuorum(state, leader, inflight.round);
  out.readable.push({ requestIds: inflight.requestIds, index: inflight.index });
}

/** Returns just enough voters that have acknowledged `round` to form a quorum with the leader. */
function findQuorum(state: RaftState, { progress }: Leader, round: number): readonly NodeId[] {
  const quorum: NodeId[] = [];
  for (const [id, { round: repliedRound }] of progress) {
    if (formsQuorumWith(state, quorum)) break;
    if (repliedRound >= round && isVoter(state.configuration, id)) quorum.push(id);
  }
  return quorum;
}

/** Returns true if this node and `others` together form a quorum. */
function formsQuorumWith({ configuration, id }: RaftState, others: readonly NodeId[]): boolean {
  return isQuorum(configuration, (node) => node === id || others.includes(node));
}

/**
 * Starts a heartbeat round for the waiting reads, unless another round of reads is in flight.
 *
 * Reads also wait until the leader has committed an entry of its term. Until then, its commit index
 * may be behind writes that an earlier leader acknowledged (thesis §6.4).
 */
export function startReadRound(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { reads } = leader;
  if (reads.waiting.length === 0 || reads.inflight) return;
  if (!hasCommitted(state)) return;
  reads.inflight = {
    round: leader.round + 1,
    index: durableCommitIndex(state),
    requestIds: reads.waiting,
  };
  reads.waiting = [];
  reads.broadcastAt = state.now;
  const hasNoInflightEntries = (id: NodeId): boolean =>
    leader.progress.get(id)?.inflight.length === 0;
  const isHeartbeatDue = state.now >= leader.nextHeartbeatAt;
  if (
    isHeartbeatDue ||
    !formsQuorumWith(state, reads.fastQuorum) ||
    !reads.fastQuorum.every(hasNoInflightEntries)
  )
    return;
  reads.broadcastAt += state.settings.heartbeatMs / FAST_REPLY_DIVISOR;
  leader.round += 1;
  const heartbeat = createHeartbeat(state, leader);
  for (const id of reads.fastQuorum) out.send(id, heartbeat);
}

/**
 * Makes the leader broadcast its read round immediately if the unreachable `peer` was in the fast
 * quorum.
 */
export function dropFromFastQuorum({ now }: RaftState, { reads }: Leader, peer: NodeId): void {
  if (!reads.fastQuorum.includes(peer)) return;
  reads.fastQuorum = [];
  reads.broadcastAt = now;
}

/** Rejects all pending reads after a step-down. Clients can safely retry them on the new leader. */
export function rejectReads(reads: ReadIndexState, out: OutputBuilder): void {
  out.reject([...(reads.inflight?.requestIds ?? []), ...reads.waiting], 'NotLeader');
}
