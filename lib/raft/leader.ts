import { advanceCommit } from './commit.ts';
import { sendHeartbeatIfDue } from './heartbeat.ts';
import { advanceMembership, initFollowers } from './membership/reconfigure.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import { confirmReads, dropFromFastQuorum, startReadRound } from './read-index.ts';
import { replicate, sendEmptyAppend } from './replication.ts';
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
 * Takes office: guesses that everybody has its log, and appends an entry of its own term, without
 * which nothing of earlier terms could be committed (thesis §3.6.2, §6.4).
 */
export function becomeLeader(state: RaftState): void {
  const { log, hard, commit } = state;
  const leader = createLeaderState(state);
  log.append(hard.term, 'noop', [{ payload: new Uint8Array(0) }]);
  leader.uncommittedBytes = log.cachedBytes(commit + 1, log.last.index);
  state.role = leader;
}

/** One in which nothing has been done yet. */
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
    lease: { electedAt: state.now, confirmedAt: Number.NEGATIVE_INFINITY, unconfirmed: [] },
    sentTimeoutNow: false,
  };
}

/** What a leader does at the end of every turn, once for all that the turn brought. */
export function advanceLeader(state: RaftState, leader: Leader, out: OutputBuilder): void {
  advanceCommit(state, leader);
  advanceMembership(state, leader, out);
  confirmReads(state, leader, out);
  replicate(state, leader, out);
  startReadRound(state, leader, out);
  sendHeartbeatIfDue(state, leader, out);
  // A leader that is alone has confirmed its own beat by publishing it.
  confirmReads(state, leader, out);
}

export const onAppendEntriesReply: MessageHandler<'AppendEntriesReply'> = (state, from, m, out) => {
  const progress = recordContact(state, from);
  if (!progress) return;
  if (m.result === 'conflict') return recordConflict(progress, state.log, m.rejected, m.hint);
  if (m.index > state.log.last.index) {
    return out.reportProtocolError(
      `node ${from} acknowledged index ${m.index}, which was never sent`,
    );
  }
  recordMatch(progress, m.index, state.log);
  if (m.index >= progress.ackedIndex) progress.regressedSince = Number.POSITIVE_INFINITY;
  if (progress.match >= state.commit) progress.snapshotAttempts = 0;
};

/**
 * A follower answered a beat. If that was published after the last message, and a whole interval has
 * passed since, it must hold what was sent: if its log is shorter, mail was lost. If it has not
 * acknowledged all, its disk may be slow or its word was lost: ask. And a probe that was lost is
 * followed by another.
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
  if (m.round > progress.ackedAtRound) checkLogRegression(state, role, from, m.last, out);
  // over a long way the answers to earlier beats are still coming
  if (m.round <= progress.sentAtRound) return;
  if (state.now - progress.sentAt < state.settings.heartbeatMs) return;
  const sent = progress.next - 1;
  if (progress.mode === 'snapshot') return;
  if (progress.mode === 'probe') progress.probeSent = false;
  else if (m.last.index < sent) recordMessageLoss(progress);
  else if (progress.match < sent) sendEmptyAppend(state, from, progress, out);
};

/**
 * A follower is to hold what it has acknowledged. If it does not, its disk has lost what was durable,
 * or another process answers that has an older copy of its data. Where both answer that is found out
 * otherwise (lib/server/peers/duplicate-detector.ts), so nobody is blamed who shows within a while that it has all.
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
  // sooner than it votes after a restart
  const isCertain = state.now - progress.regressedSince >= state.settings.electionMsMin / 2;
  if (!isCertain) return;
  out.logRegressions.push({ id: from, ackedIndex });
  out.reportProtocolError(
    `node ${from} has lost acknowledged entries: its log ends at index ${last.index}, but it ` +
      `acknowledged index ${ackedIndex}. Either it was started from an older copy of its data, ` +
      'a second process is running from such a copy, or its disk loses writes on power failure. ' +
      `Restore the current data directory, or remove node ${from} and add it again with an ` +
      'empty directory',
  );
}

/** @returns null if this server does not lead, or `from` is not of its cluster. */
export function recordContact(state: RaftState, from: NodeId): Progress | null {
  if (state.role.name !== 'leader') return null;
  const progress = state.role.progress.get(from);
  if (!progress) return null;
  progress.lastContactAt = state.now;
  return progress;
}

/** Mail was not taken. Until the peer gives a sign of life there is no use in trying again. */
export function onUnreachable(state: RaftState, peer: NodeId): void {
  const { role } = state;
  if (role.name !== 'leader') return;
  const progress = role.progress.get(peer);
  if (!progress) return;
  dropFromFastQuorum(state, role, peer);
  recordMessageLoss(progress);
  progress.probeSent = progress.mode === 'probe';
  progress.sentAt = state.now;
  // nothing is under way, so the answer to any beat is a sign of life
  progress.sentAtRound = 0;
}
