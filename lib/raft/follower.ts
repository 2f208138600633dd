import { becomeFollower } from './election.ts';
import { recordLeaderMessage, recordLeaseGrant } from './failover.ts';
import { trackLeaderClock } from './log-clock.ts';
import type { Message } from './message.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import { extractConfigurations, spliceConfigurations } from './state/configurations.ts';
import { leaderOf, type RaftState, restartElectionTimer } from './state/state.ts';
import type { NodeId } from './types.ts';

export const onAppendEntries: MessageHandler<'AppendEntries'> = (state, from, m, out) => {
  if (acceptLeader(state, from, out)) appendEntries(state, from, m, out);
};

/**
 * Appends the leader's entries, or replies with a hint about where the two logs diverge (thesis
 * §3.5). The reply is sent only after the entries are durable (thesis §3.8).
 *
 * `checkTerm` has already run, so `m` is of the current term. The follower commits and
 * acknowledges only up to the last entry of this message, because its log may continue with stale
 * entries that the leader does not have.
 */
export function appendEntries(
  state: RaftState,
  from: NodeId,
  m: Pick<Message<'AppendEntries'>, 'prev' | 'entries' | 'commit'>,
  out: OutputBuilder,
): void {
  const { term } = state.hard;
  const prevIndex = m.prev.index;

  // The message starts in the compacted part of the log, so `prev` cannot be checked, and a
  // rejection would make the leader back up forever. Acknowledge the commit index instead: the
  // leader is guaranteed to have every committed entry.
  if (prevIndex < state.log.base.index) {
    out.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index: state.commit });
    return;
  }
  if (!state.log.has(m.prev)) {
    const hint = state.log.lastNotAfter(m.prev.index, m.prev.term);
    out.send(from, {
      kind: 'AppendEntriesReply',
      term,
      result: 'conflict',
      rejected: prevIndex,
      hint,
    });
    return;
  }
  const configurations = extractConfigurations(m.entries);
  if (typeof configurations === 'string')
    return out.reportProtocolError(`node ${from} sent an invalid entry: ${configurations}`);
  const { epoch: previousEpoch, last: previousLast } = state.log;
  if (!state.log.splice(m.entries, state.commit)) {
    out.reportProtocolError(
      `node ${from} tried to overwrite committed entries after index ${m.prev.index}`,
    );
    return;
  }
  const wasTruncated = state.log.epoch !== previousEpoch;
  const overwrittenFrom = wasTruncated ? prevIndex + 1 : Number.POSITIVE_INFINITY;
  spliceConfigurations(state, configurations, overwrittenFrom);
  const index = m.prev.index + m.entries.length;
  const newEntryCount = wasTruncated ? m.entries.length : index - previousLast.index;
  trackLeaderClock(state, m.entries, newEntryCount);
  state.commit = Math.max(state.commit, Math.min(m.commit, index));
  out.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index });
}

/**
 * Handles a heartbeat. The leader broadcasts the same heartbeat to all followers, so it identifies
 * the committed entry by both index and term. By the Log Matching Property, a follower that has
 * that entry also has the same entries before it and can commit them (thesis §3.5).
 */
export const onHeartbeat: MessageHandler<'Heartbeat'> = (state, from, m, out) => {
  if (!acceptLeader(state, from, out)) return;
  recordLeaseGrant(state, m);
  if (m.commit.index > state.leaderCommit.index) state.leaderCommit = m.commit;
  if (state.log.has(m.commit)) state.commit = Math.max(state.commit, m.commit.index);
  const { term } = state.hard;
  out.send(from, { kind: 'HeartbeatReply', term, round: m.round, last: state.log.last });
};

/**
 * Accepts `from` as the leader of the current term and restarts the election timer.
 *
 * @returns false if the term already has a different leader, which violates Election Safety.
 */
export function acceptLeader(state: RaftState, from: NodeId, out: OutputBuilder): boolean {
  const { role } = state;
  recordLeaderMessage(state);
  state.mayLeaderBeBusy = true;
  if (role.name === 'follower' && role.leader === from) {
    role.lastContactAt = state.now;
    restartElectionTimer(state);
    return true;
  }
  const currentLeader = leaderOf(state);
  if (currentLeader !== null) {
    out.reportProtocolError(
      `node ${from} claims to be the leader of term ${state.hard.term}, ` +
        `but node ${currentLeader} is the leader of that term`,
    );
    return false;
  }
  becomeFollower(state, state.hard.term, from, out);
  return true;
}
