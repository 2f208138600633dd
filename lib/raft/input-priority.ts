import type { Input } from './input.ts';
import { encodedBytes } from './log/entry.ts';
import { quorumValue } from './membership/quorum.ts';
import { hasAckedEntries, trustedMatch } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/** Proposals wait for the batch in flight for at most `heartbeatMs / PROPOSAL_WAIT_DIVISOR`. */
const PROPOSAL_WAIT_DIVISOR = 10;
/** Proposals of this size are worth a turn, a message and a sync of their own. */
const LARGE_PROPOSAL_BYTES = 32 << 10;

/** Returns how long `input` may wait for another input to start a turn. */
export function maxDelayMs(state: RaftState, input: Input): Millis {
  if (input.kind === 'Proposed') return proposalDelayMs(state, input);
  return isUrgent(state, input) ? 0 : Number.POSITIVE_INFINITY;
}

/**
 * While entries are uncommitted, new proposals wait for the turn that commits them. The writes of
 * many clients then share one message and one sync on each node. The wait is limited, so that the
 * leader still pipelines its batches over a link with a long round trip.
 */
function proposalDelayMs(state: RaftState, { proposals }: Input<'Proposed'>): Millis {
  const { role, log, commit, settings } = state;
  if (role.name !== 'leader' || commit === log.last.index) return 0;
  let bytes = 0;
  for (const proposal of proposals) bytes += encodedBytes(proposal);
  return bytes < LARGE_PROPOSAL_BYTES ? settings.heartbeatMs / PROPOSAL_WAIT_DIVISOR : 0;
}

/**
 * Returns true if `input` must be handled immediately. An input that cannot produce any output by
 * itself is deferred until the next urgent one, which roughly halves the number of turns under
 * load.
 *
 * Deferring is safe: the next heartbeat or timeout always causes a turn, and a turn handles the
 * deferred inputs before it checks any deadline.
 */
export function isUrgent(state: RaftState, input: Input): boolean {
  if (input.kind === 'LogPersisted') return isWaitingForDisk(state);
  const { role, hard, transfer } = state;
  if (role.name !== 'leader') return true;
  // A read cannot start its heartbeat round until the one in flight is confirmed.
  if (input.kind === 'ReadIndexRequested') return !role.reads.inflight || input.byLease === true;
  if (input.kind !== 'Received') return true;
  // During a stall, a transfer, a catch-up or a removal, any reply may trigger the next step.
  const isSteadyState =
    !state.status.isReplicationStalled &&
    transfer === null &&
    role.catchUps.length === 0 &&
    role.departing.size === 0;
  return (
    !isSteadyState || input.message.term !== hard.term || isActionableReply(state, role, input)
  );
}

/**
 * Returns true if a heartbeat only shows that the leader is alive: it repeats the round of
 * `previous`, which this node has already answered, and it commits nothing new.
 *
 * @param previous The last heartbeat that this node handled.
 */
export function isRepeatedHeartbeat(
  { role, hard, commit, failover }: RaftState,
  { from, message }: Input<'Received'>,
  previous: Input<'Received'> | null,
): boolean {
  if (failover.isLeaderSuspected) return false;
  if (message.kind !== 'Heartbeat' || previous?.message.kind !== 'Heartbeat') return false;
  if (previous.from !== from || previous.message.round !== message.round) return false;
  if (previous.message.term !== message.term || hard.term !== message.term) return false;
  return role.name === 'follower' && role.leader === from && commit >= message.commit.index;
}

/**
 * Returns true if this node is a leader without followers and without unfinished work. A turn
 * without inputs would then only send a heartbeat: no timeout can make such a leader step down.
 */
export function isIdleAndAlone(state: RaftState): boolean {
  const { role, transfer, unpersistedSince, applyingIndex, log } = state;
  if (role.name !== 'leader' || role.progress.size > 0 || transfer !== null) return false;
  const hasReads = role.reads.inflight !== null || role.reads.waiting.length > 0;
  return !hasReads && unpersistedSince === null && applyingIndex === log.last.index;
}

/** Returns true if an election, an apply or a commit is waiting for this node's disk. */
function isWaitingForDisk(state: RaftState): boolean {
  const { role, commit, log, configuration, id, hardStateSince } = state;
  if (commit > log.persisted || hardStateSince !== null) return true;
  if (role.name !== 'leader') return role.name !== 'follower';
  const quorumIndex = quorumValue(configuration, (node) =>
    node === id ? log.last.index : trustedMatch(role.progress.get(node)),
  );
  return quorumIndex > commit;
}

/** Returns true if a follower's reply may let the leader commit, serve a read or send entries. */
function isActionableReply(
  { commit, log }: RaftState,
  leader: Leader,
  { from, message }: Input<'Received'>,
): boolean {
  const progress = leader.progress.get(from);
  // Log compaction waits for a follower that has just received a snapshot, so its replies matter.
  if (progress?.mode !== 'replicate' || progress.pendingSnapshot > 0) return true;
  if (message.kind === 'AppendEntriesReply') {
    const isAlreadyCommitted = message.result === 'matched' && message.index <= commit;
    return !isAlreadyCommitted || progress.next <= log.last.index;
  }
  if (message.kind !== 'HeartbeatReply' || message.round > leader.round) return true;
  const hasPendingReads = leader.reads.inflight !== null || leader.reads.waiting.length > 0;
  const isAllAcked = progress.match === progress.next - 1 && message.last.index >= progress.match;
  return hasPendingReads || !isAllAcked || !hasAckedEntries(progress, message.last, log);
}
