import { recordHeartbeatSent } from './leader-lease.ts';
import { findLinksToCheck } from './link-check.ts';
import type { Message } from './message.ts';
import type { OutputBuilder } from './output.ts';
import { type Progress, trustedMatch } from './state/progress.ts';
import { durableCommitIndex, type Leader, type RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * After this many unanswered heartbeats, a follower also gets them directly, because the PUB socket
 * that broadcasts them may drop messages.
 */
const MISSED_HEARTBEATS_MAX = 3;
/**
 * Sets how soon an early heartbeat announces a new commit index. The leader waits `heartbeatMs /
 * COMMIT_NOTIFY_DIVISOR` after its last heartbeat and after its last AppendEntries, because the
 * next AppendEntries may carry the index anyway. Under light load, the second wait is divided by
 * this value again, so that followers learn of an isolated write promptly.
 */
const COMMIT_NOTIFY_DIVISOR = 5;
/** A long heartbeat interval, as for one far node, must not delay the watchers of the near ones. */
const COMMIT_NOTIFY_MS_MAX = 20;
/**
 * The load counts as light while at most this many committed entries are unannounced. Above that,
 * another AppendEntries is likely to follow.
 */
const LIGHT_LOAD_ENTRIES_MAX = 16;
/** The fraction of the heartbeat interval that is allowed for a reply to arrive. */
const REPLY_TIME_FRACTION = 0.5;

/**
 * Broadcasts a heartbeat if one is due (thesis §3.4). Heartbeats carry no entries and do not depend
 * on any write, so they never wait for the disk.
 *
 * Each heartbeat normally starts a new round. An idle leader with a fresh lease repeats the
 * previous round instead, which followers do not need to answer.
 */
export function sendHeartbeatIfDue(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { now, settings } = state;
  if (now < heartbeatDueAt(state, leader)) return;
  // The round of a link check must not be published, so a new round always follows it.
  const hasSentCheck = sendLinkChecks(state, leader, out);
  const isRepeated = !hasSentCheck && isIdle(state, leader) && hasFreshLease(state, leader);
  if (!isRepeated) leader.round += 1;
  leader.lastHeartbeatAt = now;
  leader.nextHeartbeatAt = now + settings.heartbeatMs;
  const heartbeat = createHeartbeat(state, leader);
  leader.announcedCommit = heartbeat.commit.index;
  leader.reads.broadcastAt = Number.POSITIVE_INFINITY;
  // A repeated round cannot extend the lease: a reply may be to the earlier heartbeat.
  if (!isRepeated) recordHeartbeatSent(state, leader);
  out.heartbeat = heartbeat;
  for (const [id, progress] of leader.progress) {
    if (!isRepeated) progress.missedHeartbeats += 1;
    if (needsDirectHeartbeat(state, progress)) out.send(id, heartbeat);
  }
}

/**
 * Returns true if a follower seems to miss the published heartbeats. Repeated rounds do not count
 * as missed, so an idle leader could reach `MISSED_HEARTBEATS_MAX` only after the follower has
 * timed out. The time since the last contact covers that case.
 */
function needsDirectHeartbeat({ now, settings }: RaftState, progress: Progress): boolean {
  const { missedHeartbeats, lastContactAt } = progress;
  if (missedHeartbeats > MISSED_HEARTBEATS_MAX) return true;
  if (missedHeartbeats < 2) return false;
  return now - lastContactAt > MISSED_HEARTBEATS_MAX * settings.heartbeatMs;
}

/** Sends a round of link checks, and returns false if no follower needs one. */
function sendLinkChecks(state: RaftState, leader: Leader, out: OutputBuilder): boolean {
  const ids = findLinksToCheck(state, leader);
  if (ids.length === 0) return false;
  leader.round += 1;
  leader.linkCheck = { round: leader.round, sentAt: state.now };
  // A follower may answer the check, and then be busy before it reads the published heartbeat.
  recordHeartbeatSent(state, leader);
  const heartbeat = createHeartbeat(state, leader);
  for (const id of ids) out.send(id, heartbeat);
  return true;
}

/** Creates the heartbeat message for the current round. */
export function createHeartbeat(state: RaftState, { round, lease }: Leader): Message<'Heartbeat'> {
  const { hard, log } = state;
  const index = durableCommitIndex(state);
  const commit = { index, term: log.termAt(index) ?? 0 };
  if (round >= lease.firstRound) return { kind: 'Heartbeat', term: hard.term, commit, round };
  return { kind: 'Heartbeat', term: hard.term, commit, round, withoutLease: true };
}

/**
 * Returns true if the leader has no commit to announce, no read or transfer in progress, and every
 * follower has the whole log and has replied to the latest round.
 */
function isIdle(state: RaftState, { announcedCommit, reads, progress, round }: Leader): boolean {
  if (
    durableCommitIndex(state) !== announcedCommit ||
    reads.inflight !== null ||
    state.transfer !== null
  )
    return false;
  // A follower suspected of log regression has no trusted match, so it must answer every heartbeat.
  const last = state.log.last.index;
  return [...progress.values()].every(
    (follower) => follower.round === round && trustedMatch(follower) === last,
  );
}

/**
 * Returns true if the lease does not need renewing yet, because the reply to the next heartbeat
 * will still arrive before it expires. The current heartbeat then only has to prevent elections
 * (see `isRepeatedHeartbeat`).
 */
function hasFreshLease({ now, settings }: RaftState, { lease }: Leader): boolean {
  const isAwaitingGrant =
    Number.isFinite(lease.firstRound) && lease.confirmedRound < lease.firstRound;
  if (isAwaitingGrant) return false;
  const { heartbeatMs, leaseMs } = settings;
  const renewalMs = (1 + REPLY_TIME_FRACTION) * heartbeatMs;
  return now - lease.confirmedAt < Math.max(leaseMs - renewalMs, renewalMs);
}

/**
 * Returns the time of the next heartbeat: the regular one, or an earlier one that confirms reads or
 * announces a new commit index.
 */
export function heartbeatDueAt(state: RaftState, leader: Leader): Millis {
  const { nextHeartbeatAt, lastHeartbeatAt, reads, announcedCommit } = leader;
  const dueAt =
    reads.inflight === null ? nextHeartbeatAt : Math.min(nextHeartbeatAt, reads.broadcastAt);
  const commit = durableCommitIndex(state);
  const unannouncedEntries = commit - announcedCommit;
  // While entries are in flight, another commit is about to follow.
  if (unannouncedEntries === 0 || commit < state.log.last.index) return dueAt;
  const { heartbeatMs } = state.settings;
  const notifyMs = Math.min(heartbeatMs / COMMIT_NOTIFY_DIVISOR, COMMIT_NOTIFY_MS_MAX);
  const sentAt = lastAppendSentAt(leader);
  // A client that writes one value at a time sends the next only after the commit. If the short wait
  // began with the AppendEntries, the sync would use it up, and each write would wake followers twice.
  const quietAt =
    unannouncedEntries <= LIGHT_LOAD_ENTRIES_MAX
      ? Math.max(sentAt, commitAckedAt(state, leader)) + notifyMs / COMMIT_NOTIFY_DIVISOR
      : sentAt + notifyMs;
  return Math.min(dueAt, Math.max(lastHeartbeatAt + notifyMs, quietAt));
}

/** Returns the time at which the leader last sent an AppendEntries to any follower. */
function lastAppendSentAt({ progress }: Leader): Millis {
  let latest = Number.NEGATIVE_INFINITY;
  for (const { sentAt } of progress.values()) latest = Math.max(latest, sentAt);
  return latest;
}

/** Returns the earliest of the latest replies of the followers that hold the committed entries. */
function commitAckedAt({ commit }: RaftState, { progress }: Leader): Millis {
  let earliest = Number.POSITIVE_INFINITY;
  for (const { match, lastContactAt } of progress.values()) {
    if (match >= commit) earliest = Math.min(earliest, lastContactAt);
  }
  return Number.isFinite(earliest) ? earliest : Number.NEGATIVE_INFINITY;
}
