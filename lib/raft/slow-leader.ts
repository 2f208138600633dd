import { becomeFollower } from './election.ts';
import { isQuorum, quorumValue } from './membership/quorum.ts';
import type { OutputBuilder } from './output.ts';
import { countHandOvers, type Pace } from './state/pace.ts';
import { trustedMatch } from './state/progress.ts';
import { diskWaitMs, type Leader, type RaftState, rememberHandOvers } from './state/state.ts';
import { startHandOver } from './transfer.ts';
import type { Index, Millis } from './types.ts';

/**
 * A leader that stays much slower than a quorum of the other voters hands over. Otherwise it stays,
 * however slow it is, because no successor could do better.
 *
 * The leader samples how late its heartbeats are, and how long its disk takes for an entry compared
 * with the others. Slow samples add up to a *lag*, and prompt ones reduce it, so single pauses move
 * nothing. It needs only the usual replies, so its followers may run any release.
 *
 * No measurement shows whether the load will follow the leadership, and a blocked leader cannot see
 * that its followers are just as busy. Only a hand-over shows that, so each one that has not helped
 * multiplies the lag that the next one needs.
 */

/** A sample is slow if it exceeds this fraction of the minimum election timeout. */
const SLOW_FRACTION = 1 / 2;
/** A disk must take this many times as long as the others. Group commit alone can double a wait. */
const SLOWER_FACTOR = 4;
/** The lag at which a leader hands over, in maximum election timeouts. */
const LAG_TIMEOUTS = 8;
/** One write adds at most this many maximum election timeouts, and one late heartbeat at most one. */
const WRITE_TIMEOUTS_MAX = 2;
const BACKOFF_FACTOR = 20;
/** A follower still counts as running with this many heartbeats, or their replies, on the way. */
const UNANSWERED_HEARTBEATS_MAX = 2;

/** Applies the rule. It must run in each turn of a leader, before that turn's heartbeat is sent. */
export function checkPace(state: RaftState, leader: Leader, out: OutputBuilder): void {
  const { now, settings } = state;
  const { pace } = leader;
  sampleEventLoop(state, leader);
  sampleDisks(state, leader);
  // A transfer may need the disk, to read entries for its target.
  if (hasStalledAlone(state, leader)) return becomeFollower(state, state.hard.term, null, out);
  const lagMs = Math.max(pace.loopLagMs, pace.diskLagMs);
  const limitMs = LAG_TIMEOUTS * settings.electionMsMax;
  if (lagMs < limitMs || state.transfer !== null) return;
  const count = countHandOvers(state.handOvers, now);
  rememberHandOvers(state, count);
  if (lagMs < limitMs * BACKOFF_FACTOR ** count || !areOthersReady(state, leader)) return;
  const part = lagMs === pace.loopLagMs ? 'event loop' : 'disk';
  out.warnings.push(`handing over leadership, because this node's ${part} keeps delaying requests`);
  rememberHandOvers(state, count + 1);
  pace.loopLagMs = 0;
  pace.diskLagMs = 0;
  startHandOver(state, leader, count + 1);
}

function sampleEventLoop(state: RaftState, { pace, nextHeartbeatAt }: Leader): void {
  const { now, settings } = state;
  if (now < pace.sampledAt + settings.heartbeatMs) return;
  pace.sampledAt = now;
  const lateMs = now - nextHeartbeatAt;
  // A saturated host delays many heartbeats of any leader, but lets some through on time.
  if (!isSlow(state, lateMs)) pace.loopLagMs = 0;
  else pace.loopLagMs += Math.min(lateMs, settings.electionMsMax);
}

function sampleDisks(state: RaftState, leader: Leader): void {
  const { now, log, settings } = state;
  const { pace } = leader;
  const { ownWrite, othersWrite } = pace;
  if (othersWrite && storedByOthers(state, leader) >= othersWrite.index) {
    pace.othersMs = now - othersWrite.startedAt;
    pace.othersWrite = null;
  }
  if (ownWrite && log.persisted >= ownWrite.index) {
    const ownMs = now - ownWrite.startedAt;
    const isSlower = ownMs >= SLOWER_FACTOR * othersWriteMs(pace, now);
    if (!isSlower || !isSlow(state, ownMs)) pace.diskLagMs = Math.floor(pace.diskLagMs / 2);
    else pace.diskLagMs += Math.min(ownMs, WRITE_TIMEOUTS_MAX * settings.electionMsMax);
    pace.ownWrite = null;
  }
  const { index } = log.last;
  if (index === pace.lastIndex) return;
  pace.lastIndex = index;
  pace.ownWrite ??= { index, startedAt: now };
  pace.othersWrite ??= { index, startedAt: now };
}

function isSlow({ settings }: RaftState, delayMs: Millis): boolean {
  return delayMs >= SLOW_FRACTION * settings.electionMsMin;
}

/** Returns the time that a quorum of the others needs for a write, including the round trip. */
function othersWriteMs({ othersMs, othersWrite }: Pace, now: Millis): Millis {
  return Math.max(othersMs, now - (othersWrite?.startedAt ?? now));
}

/** Returns the highest index that a quorum without this node has stored, or 0 if none is running. */
function storedByOthers({ configuration, log }: RaftState, leader: Leader): Index {
  return quorumValue(configuration, (id) => {
    const progress = leader.progress.get(id);
    if (!progress || progress.missedHeartbeats > UNANSWERED_HEARTBEATS_MAX) return 0;
    // Such a follower is waiting for the leader's disk, so it must not excuse that disk.
    return progress.loading || progress.mode === 'snapshot' ? log.last.index : progress.match;
  });
}

/** Judges a write that does not finish, and therefore yields no sample. */
function hasStalledAlone(state: RaftState, leader: Leader): boolean {
  const { diskStallMs } = state.settings;
  // The limit matters after an outage of the others, which looks like one very long write.
  const othersMs = Math.min(othersWriteMs(leader.pace, state.now), diskStallMs);
  if (diskWaitMs(state) < Math.max(diskStallMs, SLOWER_FACTOR * othersMs)) return false;
  return storedByOthers(state, leader) > state.log.persisted;
}

/** Returns true if a quorum without this node is running and has every committed entry. */
function areOthersReady({ configuration, commit }: RaftState, leader: Leader): boolean {
  return isQuorum(configuration, (id) => {
    const progress = leader.progress.get(id);
    if (progress?.mode !== 'replicate') return false;
    return (
      progress.missedHeartbeats <= UNANSWERED_HEARTBEATS_MAX && trustedMatch(progress) >= commit
    );
  });
}
