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

/** Whoever is quick has answered within this part of an interval. */
const FAST_REPLY_DIVISOR = 25;

/**
 * Linearizable reads without the log (thesis §6.4): note up to where anybody can have seen what is
 * committed, let a quorum confirm by a round of beats that began afterwards that we still lead, serve
 * once that index is applied.
 *
 *     asked ─► waiting ─► attached to a new round ─► confirmed ─► readable at index
 *
 * One round serves all reads that waited for it. Rounds are numbered by the leader, so an answer
 * from before a read can never confirm it. A read that trusts clocks needs no round while the leader
 * has a lease (contact.ts); without one it takes the same way.
 *
 * Those who made up the last quorum are asked by themselves, by mail: others would only be kept from their
 * work. If they do not answer soon, or have entries to read first, a beat asks everybody.
 */
export const onReadIndexRequested: InputHandler<'ReadIndexRequested'> = (
  state,
  { requestIds, byLease },
  out,
) => {
  const { role } = state;
  if (role.name !== 'leader') return out.reject(requestIds, 'NotLeader');
  if (byLease && hasCommitted(state) && holdsLease(state, role)) {
    out.readable.push({ requestIds, index: durableCommitIndex(state) });
    return;
  }
  for (const requestId of requestIds) role.reads.waiting.push(requestId);
};

/** Lets go the reads whose round a quorum has answered. */
export function confirmReads(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { inflight } = leader.reads;
  if (!inflight || confirmedRound(state, leader) < inflight.round) return;
  leader.reads.inflight = null;
  leader.reads.fastQuorum = findQuorum(state, leader, inflight.round);
  out.readable.push({ requestIds: inflight.requestIds, index: inflight.index });
}

/** As many of those that have answered `round` as it takes. */
function findQuorum(state: RaftState, { progress }: Leader, round: number): readonly NodeId[] {
  const quorum: NodeId[] = [];
  for (const [id, { round: repliedRound }] of progress) {
    if (formsQuorumWith(state, quorum)) break;
    if (repliedRound >= round && isVoter(state.configuration, id)) quorum.push(id);
  }
  return quorum;
}

/** Whether these and this server are a quorum. */
function formsQuorumWith({ configuration, id }: RaftState, others: readonly NodeId[]): boolean {
  return isQuorum(configuration, (node) => node === id || others.includes(node));
}

/**
 * Attaches waiting reads to a new round and begins it, unless reads are under way already. Until an
 * entry of this term is committed the commit index may lag behind what an earlier leader acknowledged,
 * so reads wait for it.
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
  const isIdle = (id: NodeId): boolean => leader.progress.get(id)?.inflight.length === 0;
  const isHeartbeatDue = state.now >= leader.nextHeartbeatAt;
  if (
    isHeartbeatDue ||
    !formsQuorumWith(state, reads.fastQuorum) ||
    !reads.fastQuorum.every(isIdle)
  )
    return;
  reads.broadcastAt += state.settings.heartbeatMs / FAST_REPLY_DIVISOR;
  leader.round += 1;
  const heartbeat = createHeartbeat(state, leader);
  for (const id of reads.fastQuorum) out.send(id, heartbeat);
}

/** Mail to `peer` is lost. */
export function dropFromFastQuorum({ now }: RaftState, { reads }: Leader, peer: NodeId): void {
  if (!reads.fastQuorum.includes(peer)) return;
  reads.fastQuorum = [];
  reads.broadcastAt = now;
}

/** This server no longer leads: its reads had no effect, and may be asked elsewhere. */
export function rejectReads(reads: ReadIndexState, out: OutputBuilder): void {
  out.reject([...(reads.inflight?.requestIds ?? []), ...reads.waiting], 'NotLeader');
}
