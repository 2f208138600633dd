import { advanceCommit } from './commit.ts';
import { beatIfDue } from './heartbeat.ts';
import { inheritMembers, mindMembership } from './membership/reconfigure.ts';
import type { Draft, OnMessage } from './output.ts';
import { allowReads, askOthers, startRound } from './read-index.ts';
import { askAgain, replicate } from './replication.ts';
import { holdsOwed, noteConflict, noteLost, noteMatched, type Progress } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';
import type { EntryId, NodeId } from './types.ts';

/**
 * Takes office: guesses that everybody has its log, and appends an entry of its own term, without
 * which nothing of earlier terms could be committed (thesis §3.6.2, §6.4).
 */
export function becomeLeader(state: RaftState): void {
  const { log, hard, commit } = state;
  const office = newOffice(state);
  log.append(hard.term, 'noop', [{ payload: new Uint8Array(0) }]);
  office.uncommittedBytes = log.heldBytes(commit + 1, log.last.index);
  state.role = office;
}

/** One in which nothing has been done yet. */
export function newOffice(state: RaftState): Leader {
  return {
    name: 'leader',
    ...inheritMembers(state),
    change: null,
    round: 0,
    beatAt: state.now,
    lastBeatAt: Number.NEGATIVE_INFINITY,
    told: state.commit,
    uncommittedBytes: 0,
    reads: { waiting: [], attached: null, askAllAt: Number.POSITIVE_INFINITY, quick: [] },
    contact: { electedAt: state.now, at: Number.NEGATIVE_INFINITY, beats: [] },
    hasNominated: false,
  };
}

/** What a leader does at the end of every turn, once for all that the turn brought. */
export function lead(state: RaftState, leader: Leader, out: Draft): void {
  advanceCommit(state, leader);
  mindMembership(state, leader, out);
  allowReads(state, leader, out);
  replicate(state, leader, out);
  startRound(state, leader, out);
  beatIfDue(state, leader, out);
  // A leader that is alone has confirmed its own beat by publishing it.
  allowReads(state, leader, out);
}

export const onAppendEntriesReply: OnMessage<'AppendEntriesReply'> = (state, from, m, out) => {
  const progress = hear(state, from);
  if (!progress) return;
  if (m.result === 'conflict') return noteConflict(progress, state.log, m.rejected, m.hint);
  if (m.index > state.log.last.index) {
    return out.alarm(`server ${from} acknowledges index ${m.index}, which was never sent`);
  }
  noteMatched(progress, m.index, state.log);
  if (m.index >= progress.owed) progress.lacksSince = Number.POSITIVE_INFINITY;
  if (progress.match >= state.commit) progress.attempts = 0;
};

/**
 * A follower answered a beat. If that was published after the last message, and a whole interval has
 * passed since, it must hold what was sent: if its log is shorter, mail was lost. If it has not
 * acknowledged all, its disk may be slow or its word was lost: ask. And a probe that was lost is
 * followed by another.
 */
export const onHeartbeatReply: OnMessage<'HeartbeatReply'> = (state, from, m, out) => {
  const { role } = state;
  const progress = hear(state, from);
  if (!progress || role.name !== 'leader') return;
  if (m.round > role.round) {
    return out.alarm(`server ${from} answers beat ${m.round}, which was never published`);
  }
  progress.round = Math.max(progress.round, m.round);
  progress.missed = 0;
  if (m.round > progress.owedAfter) holdToWord(state, role, from, m.last, out);
  // over a long way the answers to earlier beats are still coming
  if (m.round <= progress.sentAfter) return;
  if (state.now - progress.sentAt < state.settings.heartbeatMs) return;
  const sent = progress.next - 1;
  if (progress.mode === 'snapshot') return;
  if (progress.mode === 'probe') progress.waiting = false;
  else if (m.last.index < sent) noteLost(progress);
  else if (progress.match < sent) askAgain(state, from, progress, out);
};

/**
 * A follower is to hold what it has acknowledged. If it does not, its disk has lost what was durable,
 * or another process answers that has an older copy of its data. Where both answer that is found out
 * otherwise (lib/server/peers/duplicate-detector.ts), so nobody is blamed who shows within a while that it has all.
 */
function holdToWord(
  state: RaftState,
  leader: Leader,
  from: NodeId,
  last: EntryId,
  out: Draft,
): void {
  const progress = leader.progress.get(from) as Progress;
  const { owed } = progress;
  if (holdsOwed(progress, last, state.log)) {
    progress.owed = progress.match;
    progress.owedAfter = leader.round;
    progress.lacksSince = Number.POSITIVE_INFINITY;
    return;
  }
  progress.lacksSince = Math.min(progress.lacksSince, state.now);
  // sooner than it votes after a restart
  const isCertain = state.now - progress.lacksSince >= state.settings.electionMsMin / 2;
  if (!isCertain) return;
  out.forgetful.push({ id: from, owed });
  out.alarm(
    `server ${from} has lost what was on its disk: its log ends at entry ${last.index}, and it had acknowledged entry ${owed}. Either an older copy of its data was put in place or runs besides it, or the disk loses writes in a power cut. Bring the data back as they were, or remove server ${from} and add it anew, with an empty directory`,
  );
}

/** @returns null if this server does not lead, or `from` is not of its cluster. */
export function hear(state: RaftState, from: NodeId): Progress | null {
  if (state.role.name !== 'leader') return null;
  const progress = state.role.progress.get(from);
  if (!progress) return null;
  progress.heardAt = state.now;
  return progress;
}

/** Mail was not taken. Until the peer gives a sign of life there is no use in trying again. */
export function onUnreachable(state: RaftState, peer: NodeId): void {
  const { role } = state;
  if (role.name !== 'leader') return;
  const progress = role.progress.get(peer);
  if (!progress) return;
  askOthers(state, role, peer);
  noteLost(progress);
  progress.waiting = progress.mode === 'probe';
  progress.sentAt = state.now;
  // nothing is under way, so the answer to any beat is a sign of life
  progress.sentAfter = 0;
}
