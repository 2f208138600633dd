import { noteBeat } from './leader-lease.ts';
import type { Message } from './message.ts';
import type { Draft } from './output.ts';
import { heldBy } from './state/progress.ts';
import { type Leader, type RaftState, shownUpTo } from './state/state.ts';
import type { Millis } from './types.ts';

/** A follower that missed so many beats gets them by mail: PUB may drop. */
const MISSED_MAX = 3;
/**
 * A new commit index is told after this part of an interval, unless entries leave that tell it as well: with
 * few entries they have this part of that time, so that a lone write is told at once.
 */
const TELL_COMMIT_PART = 5;
/** More entries than this are load, and more will come. */
const TOLD_AT_ONCE = 16;
/** An answer that is due after so much of an interval comes in time. */
const ANSWERED_WITHIN = 0.5;

/**
 * Publishes one beat for all when its time has come: every interval, sooner to tell a new commit
 * index, at once for reads. Beats carry no entries and vouch for no disk, so they never wait.
 */
export function beatIfDue(state: RaftState, leader: Leader, out: Draft): void {
  const { now, settings } = state;
  if (now < beatDueAt(state, leader)) return;
  const isRepeated = isAtRest(state, leader) && isInTouch(state, leader);
  if (!isRepeated) leader.round += 1;
  leader.lastBeatAt = now;
  leader.beatAt = now + settings.heartbeatMs;
  const beat = beatOf(state, leader);
  leader.told = beat.commit.index;
  leader.reads.askAllAt = Number.POSITIVE_INFINITY;
  // an answer to the first does not tell that anybody has heard the second
  if (!isRepeated) noteBeat(state, leader);
  out.beat = beat;
  for (const [id, progress] of leader.progress) {
    if (!isRepeated) progress.missed += 1;
    if (progress.missed > MISSED_MAX) out.say(id, beat);
  }
}

/** The beat of the round that has begun. */
export function beatOf(state: RaftState, { round }: Leader): Message<'Heartbeat'> {
  const { hard, log } = state;
  const index = shownUpTo(state);
  const commit = { index, term: log.termAt(index) ?? 0 };
  return { kind: 'Heartbeat', term: hard.term, commit, round };
}

/** True if there is nothing to tell and nothing to ask, and everybody has answered the last beat. */
function isAtRest(state: RaftState, { told, reads, progress, round }: Leader): boolean {
  if (shownUpTo(state) !== told || reads.attached !== null || state.transfer !== null) return false;
  // whose word is in doubt is to answer every beat
  const last = state.log.last.index;
  return [...progress.values()].every((one) => one.round === round && heldBy(one) === last);
}

/**
 * True if this beat may have the number of the one before it: it only says that the leader lives, and needs no
 * answer (urgency.ts). The answer to the next one comes before the lease ends.
 */
function isInTouch({ now, settings }: RaftState, { contact }: Leader): boolean {
  const { heartbeatMs, leaseMs } = settings;
  const soonMs = (1 + ANSWERED_WITHIN) * heartbeatMs;
  return now - contact.at < Math.max(leaseMs - soonMs, soonMs);
}

export function beatDueAt(state: RaftState, leader: Leader): Millis {
  const { beatAt, lastBeatAt, reads, told } = leader;
  const dueAt = reads.attached === null ? beatAt : Math.min(beatAt, reads.askAllAt);
  const untold = shownUpTo(state) - told;
  if (untold === 0) return dueAt;
  const soon = state.settings.heartbeatMs / TELL_COMMIT_PART;
  const pause = untold <= TOLD_AT_ONCE ? soon / TELL_COMMIT_PART : soon;
  return Math.min(dueAt, Math.max(lastBeatAt + soon, lastSentAt(leader) + pause));
}

/** When entries were last sent to anybody. */
function lastSentAt({ progress }: Leader): Millis {
  let at = Number.NEGATIVE_INFINITY;
  for (const { sentAt } of progress.values()) at = Math.max(at, sentAt);
  return at;
}
