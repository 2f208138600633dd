import { advanceCommit } from './commit.ts';
import { sendHeartbeatIfDue } from './heartbeat.ts';
import { updateLeaseRequest } from './leader-lease.ts';
import { recordDelivery, recordLinkCheckReply } from './link-check.ts';
import { advanceMembership, initFollowers } from './membership/reconfigure.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import { confirmReads, dropFromFastQuorum, startReadRound } from './read-index.ts';
import { replicate, sendEmptyAppend } from './replication.ts';
import { encodeNoop } from './restore.ts';
import { createPace, HAND_OVER_TRIAL_TIMEOUTS } from './state/pace.ts';
import {
  hasAckedEntries,
  type Progress,
  recordConflict,
  recordMatch,
  recordMessageLoss,
} from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { EntryId, NodeId } from './types.ts';

/**
 * While this much data is in transit, the leader does not infer from a heartbeat reply that it was
 * lost. On a slow link the heartbeat overtakes the data, and resending would only add to the queue.
 */
const SLOW_TRANSFER_BYTES = 16 << 10;

/**
 * Makes this node the leader and appends a no-op entry. A leader cannot commit entries of earlier
 * terms, or serve reads, until it has committed an entry of its own term (thesis §3.6.2, §6.4).
 */
export function becomeLeader(state: RaftState): void {
  const { log, hard, commit, handOvers, now, settings } = state;
  const leader = createLeaderState(state);
  log.append(hard.term, 'noop', [{ payload: encodeNoop(state) }]);
  leader.uncommittedBytes = log.cachedBytes(commit + 1, log.last.index);
  state.role = leader;
  const trialEndsAt = now + HAND_OVER_TRIAL_TIMEOUTS * settings.electionMsMax;
  state.handOvers = { ...handOvers, forgetAt: Math.min(handOvers.forgetAt, trialEndsAt) };
}

/** Creates the state of a newly elected leader, whose first heartbeat is due immediately. */
export function createLeaderState(state: RaftState): Leader {
  return {
    name: 'leader',
    ...initFollowers(state),
    change: null,
    round: 0,
    nextHeartbeatAt: state.now,
    lastHeartbeatAt: Number.NEGATIVE_INFINITY,
    announcedCommit: state.commit,
    uncommittedBytes: 0,
    reads: { waiting: [], inflight: null, broadcastAt: Number.POSITIVE_INFINITY, fastQuorum: [] },
    lease: {
      electedAt: state.now,
      confirmedAt: Number.NEGATIVE_INFINITY,
      confirmedRound: 0,
      firstRound: 0,
      lastReadAt: Number.NEGATIVE_INFINITY,
      unconfirmed: [],
    },
    sentTimeoutNow: false,
    linkCheck: { round: 0, sentAt: state.now },
    pace: createPace(state.now, state.log.last.index),
  };
}

/**
 * Does the leader's work at the end of a turn. It runs once for all inputs of the turn, so
 * proposals and reads that arrive together share messages (thesis §10.2.2).
 */
export function advanceLeader(state: RaftState, leader: Leader, out: OutputBuilder): void {
  advanceCommit(state, leader);
  advanceMembership(state, leader, out);
  updateLeaseRequest(state, leader);
  confirmReads(state, leader, out);
  replicate(state, leader, out);
  startReadRound(state, leader, out);
  sendHeartbeatIfDue(state, leader, out);
  // In a single-voter cluster, starting a round also confirms it.
  confirmReads(state, leader, out);
}

export const onAppendEntriesReply: MessageHandler<'AppendEntriesReply'> = (state, from, m, out) => {
  const progress = recordContact(state, from);
  if (!progress) return;
  if (m.result === 'conflict') {
    recordDelivery(state, progress, progress.bytesInTransit);
    return recordConflict(progress, state.log, m.rejected, m.hint);
  }
  if (m.index > state.log.last.index) {
    return out.reportProtocolError(
      `node ${from} acknowledged index ${m.index}, which was never sent`,
    );
  }
  recordMatch(progress, m.index, state.log);
  if (!m.notReady) {
    progress.readyIndex = Math.max(progress.readyIndex, m.index);
    progress.readyAt = state.now;
  }
  recordDelivery(state, progress, progress.inflightBytes);
  if (m.index >= progress.ackedIndex) progress.regressedSince = Number.POSITIVE_INFINITY;
  if (progress.match >= state.commit) progress.snapshotAttempts = 0;
};

/**
 * Handles a heartbeat reply, which confirms a round and also reveals lost messages.
 *
 * If the heartbeat was sent after the last AppendEntries, and a full interval has passed since that
 * message, the follower should have received it. For large messages, a link check must confirm that
 * first. The leader then retries:
 *
 * - In probe mode, it sends another probe.
 * - If the follower's log is too short, entries were lost, so it returns to probe mode.
 * - If only the acknowledgement is missing, the follower's disk is slow or the reply was lost, so
 *   it asks again with an empty AppendEntries.
 */
export const onHeartbeatReply: MessageHandler<'HeartbeatReply'> = (state, from, m, out) => {
  const { role } = state;
  const progress = recordContact(state, from);
  if (!progress || role.name !== 'leader') return;
  if (m.round > role.round) {
    return out.reportProtocolError(
      `node ${from} replied to heartbeat round ${m.round}, which was never sent`,
    );
  }
  progress.round = Math.max(progress.round, m.round);
  progress.missedHeartbeats = 0;
  recordLinkCheckReply(state, role, progress, m.round);
  if (m.round > progress.ackedAtRound) checkLogRegression(state, role, from, m.last, out);
  // On a high-latency link, replies to earlier heartbeats may still be arriving.
  if (m.round <= progress.sentAtRound) return;
  if (state.now - progress.sentAt < state.settings.heartbeatMs) return;
  if (progress.bytesInTransit >= SLOW_TRANSFER_BYTES) return;
  const lastSentIndex = progress.next - 1;
  if (progress.mode === 'snapshot') return;
  if (progress.mode === 'probe') progress.probeSent = false;
  else if (m.last.index < lastSentIndex) recordMessageLoss(progress);
  else if (progress.match < lastSentIndex) sendEmptyAppend(state, from, progress, out);
};

/**
 * Checks that a follower still has the entries it acknowledged, which Raft assumes (thesis §3.8).
 * If it does not, its disk has lost durable data, or the reply came from another process with an
 * older copy of the data.
 *
 * The regression is reported only if it persists. When the original process and a copy both reply,
 * the original soon shows the entries again, and lib/server/peers/duplicate-check.ts handles the
 * copy.
 */
function checkLogRegression(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  last: EntryId,
  out: OutputBuilder,
): void {
  const progress = leader.progress.get(from) as Progress;
  const { ackedIndex } = progress;
  if (hasAckedEntries(progress, last, state.log)) {
    progress.ackedIndex = progress.match;
    progress.ackedAtRound = leader.round;
    progress.regressedSince = Number.POSITIVE_INFINITY;
    return;
  }
  progress.regressedSince = Math.min(progress.regressedSince, state.now);
  // A restarted follower does not vote for `electionMsMin`, so report the regression before then.
  const isConfirmed = state.now - progress.regressedSince >= state.settings.electionMsMin / 2;
  if (!isConfirmed) return;
  out.logRegressions.push({ id: from, ackedIndex });
  out.reportProtocolError(
    `node ${from} has lost acknowledged entries: its log ends at index ${last.index}, but it ` +
      `acknowledged index ${ackedIndex}. Either it was started from an older copy of its data, ` +
      'a second instance is running from such a copy, or its disk loses writes on power failure. ' +
      `Restore the current data directory, or remove node ${from} and add it again with an ` +
      'empty directory',
  );
}

/**
 * Records that a follower has replied.
 *
 * @returns The follower's progress, or null if this node is not the leader or does not replicate to
 * `from`.
 */
export function recordContact(state: RaftState, from: NodeId): Progress | null {
  if (state.role.name !== 'leader') return null;
  const progress = state.role.progress.get(from);
  if (!progress) return null;
  progress.lastContactAt = state.now;
  return progress;
}

/** Handles a failed send by pausing replication to `peer` until it replies to a heartbeat. */
export function onUnreachable(state: RaftState, peer: NodeId): void {
  const { role } = state;
  if (role.name !== 'leader') return;
  const progress = role.progress.get(peer);
  if (!progress) return;
  dropFromFastQuorum(state, role, peer);
  recordMessageLoss(progress);
  progress.probeSent = progress.mode === 'probe';
  progress.sentAt = state.now;
  // Nothing is in flight, so a reply to any heartbeat round may resume replication.
  progress.sentAtRound = 0;
  progress.bytesInTransit = 0;
  progress.hasSendFailed = true;
}
