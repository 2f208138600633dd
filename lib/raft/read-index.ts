import { beatOf } from './heartbeat.ts';
import { confirmedRound, holdsLease } from './leader-lease.ts';
import { isQuorum, isVoter } from './membership/quorum.ts';
import type { Draft, OnInput } from './output.ts';
import { hasCommitted, type Leader, type RaftState, type Reads, shownUpTo } from './state/state.ts';
import type { NodeId } from './types.ts';

/** Whoever is quick has answered within this part of an interval. */
const ANSWERED_PART = 25;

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
export const onAsked: OnInput<'Asked'> = (state, { tokens, byLease }, out) => {
  const { role } = state;
  if (role.name !== 'leader') return out.refuse(tokens, 'NotLeader');
  if (byLease && hasCommitted(state) && holdsLease(state, role)) {
    out.readable.push({ tokens, index: shownUpTo(state) });
    return;
  }
  for (const token of tokens) role.reads.waiting.push(token);
};

/** Lets go the reads whose round a quorum has answered. */
export function allowReads(state: RaftState, leader: Leader, out: Draft): void {
  const { attached } = leader.reads;
  if (!attached || confirmedRound(state, leader) < attached.round) return;
  leader.reads.attached = null;
  leader.reads.quick = quorumOf(state, leader, attached.round);
  out.readable.push({ tokens: attached.tokens, index: attached.index });
}

/** As many of those that have answered `round` as it takes. */
function quorumOf(state: RaftState, { progress }: Leader, round: number): readonly NodeId[] {
  const quorum: NodeId[] = [];
  for (const [id, { round: answered }] of progress) {
    if (isEnough(state, quorum)) break;
    if (answered >= round && isVoter(state.configuration, id)) quorum.push(id);
  }
  return quorum;
}

/** Whether these and this server are a quorum. */
function isEnough({ configuration, id }: RaftState, others: readonly NodeId[]): boolean {
  return isQuorum(configuration, (server) => server === id || others.includes(server));
}

/**
 * Attaches waiting reads to a new round and begins it, unless reads are under way already. Until an
 * entry of this term is committed the commit index may lag behind what an earlier leader acknowledged,
 * so reads wait for it.
 */
export function startRound(state: RaftState, leader: Leader, out: Draft): void {
  const { reads } = leader;
  if (reads.waiting.length === 0 || reads.attached) return;
  if (!hasCommitted(state)) return;
  reads.attached = { round: leader.round + 1, index: shownUpTo(state), tokens: reads.waiting };
  reads.waiting = [];
  reads.askAllAt = state.now;
  const isFree = (id: NodeId): boolean => leader.progress.get(id)?.inflight.length === 0;
  const isDue = state.now >= leader.beatAt;
  if (isDue || !isEnough(state, reads.quick) || !reads.quick.every(isFree)) return;
  reads.askAllAt += state.settings.heartbeatMs / ANSWERED_PART;
  leader.round += 1;
  const beat = beatOf(state, leader);
  for (const id of reads.quick) out.say(id, beat);
}

/** Mail to `peer` is lost. */
export function askOthers({ now }: RaftState, { reads }: Leader, peer: NodeId): void {
  if (!reads.quick.includes(peer)) return;
  reads.quick = [];
  reads.askAllAt = now;
}

/** This server no longer leads: its reads had no effect, and may be asked elsewhere. */
export function refuseReads(reads: Reads, out: Draft): void {
  out.refuse([...(reads.attached?.tokens ?? []), ...reads.waiting], 'NotLeader');
}
