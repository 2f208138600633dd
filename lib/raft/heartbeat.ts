import { recordHeartbeatSent } from './leader-lease.ts';
import type { Message } from './message.ts';
import type { OutputBuilder } from './output.ts';
import { trustedMatch } from './state/progress.ts';
import { durableCommitIndex, type Leader, type RaftState } from './state/state.ts';
import type { Millis } from './types.ts';

/** A follower that missed so many beats gets them by mail: PUB may drop. */
const MISSED_HEARTBEATS_MAX = 3;
/**
 * A new commit index is told after this part of an interval, unless entries leave that tell it as well: with
 * few entries they have this part of that time, so that a lone write is told at once.
 */
const COMMIT_NOTIFY_DIVISOR = 5;
/** More entries than this are load, and more will come. */
const LIGHT_LOAD_ENTRIES_MAX = 16;
/** An answer that is due after so much of an interval comes in time. */
const REPLY_TIME_FRACTION = 0.5;

/**
 * Publishes one beat for all when its time has come: every interval, sooner to tell a new commit
 * index, at once for reads. Beats carry no entries and vouch for no disk, so they never wait.
 */
export function sendHeartbeatIfDue(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { now, settings } = state;
  if (now < heartbeatDueAt(state, leader)) return;
  const isRepeated = isIdle(state, leader) && hasFreshLease(state, leader);
  if (!isRepeated) leader.round += 1;
  leader.lastHeartbeatAt = now;
  leader.nextHeartbeatAt = now + settings.heartbeatMs;
  const heartbeat = createHeartbeat(state, leader);
  leader.announcedCommit = heartbeat.commit.index;
  leader.reads.broadcastAt = Number.POSITIVE_INFINITY;
  // an answer to the first does not tell that anybody has heard the second
  if (!isRepeated) recordHeartbeatSent(state, leader);
  out.heartbeat = heartbeat;
  for (const [id, progress] of leader.progress) {
    if (!isRepeated) progress.missedHeartbeats += 1;
    if (progress.missedHeartbeats > MISSED_HEARTBEATS_MAX) out.send(id, heartbeat);
  }
}

/** The beat of the round that has begun. */
export function createHeartbeat(state: RaftState, { round }: Leader): Message<'Heartbeat'> {
  const { hard, log } = state;
  const index = durableCommitIndex(state);
  const commit = { index, term: log.termAt(index) ?? 0 };
  return { kind: 'Heartbeat', term: hard.term, commit, round };
}

/** True if there is nothing to tell and nothing to ask, and everybody has answered the last beat. */
function isIdle(state: RaftState, { announcedCommit, reads, progress, round }: Leader): boolean {
  if (
    durableCommitIndex(state) !== announcedCommit ||
    reads.inflight !== null ||
    state.transfer !== null
  )
    return false;
  // whose word is in doubt is to answer every beat
  const last = state.log.last.index;
  return [...progress.values()].every(
    (follower) => follower.round === round && trustedMatch(follower) === last,
  );
}

/**
 * True if this beat may have the number of the one before it: it only says that the leader lives, and needs no
 * answer (urgency.ts). The answer to the next one comes before the lease ends.
 */
function hasFreshLease({ now, settings }: RaftState, { lease }: Leader): boolean {
  const { heartbeatMs, leaseMs } = settings;
  const renewalMs = (1 + REPLY_TIME_FRACTION) * heartbeatMs;
  return now - lease.confirmedAt < Math.max(leaseMs - renewalMs, renewalMs);
}

export function heartbeatDueAt(state: RaftState, leader: Leader): Millis {
  const { nextHeartbeatAt, lastHeartbeatAt, reads, announcedCommit } = leader;
  const dueAt =
    reads.inflight === null ? nextHeartbeatAt : Math.min(nextHeartbeatAt, reads.broadcastAt);
  const unannounced = durableCommitIndex(state) - announcedCommit;
  if (unannounced === 0) return dueAt;
  const notifyMs = state.settings.heartbeatMs / COMMIT_NOTIFY_DIVISOR;
  const quietMs =
    unannounced <= LIGHT_LOAD_ENTRIES_MAX ? notifyMs / COMMIT_NOTIFY_DIVISOR : notifyMs;
  return Math.min(dueAt, Math.max(lastHeartbeatAt + notifyMs, lastSentAt(leader) + quietMs));
}

/** When entries were last sent to anybody. */
function lastSentAt({ progress }: Leader): Millis {
  let at = Number.NEGATIVE_INFINITY;
  for (const { sentAt } of progress.values()) at = Math.max(at, sentAt);
  return at;
}
