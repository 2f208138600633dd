import { becomeFollower } from './election.ts';
import { trackLeaderClock } from './log-clock.ts';
import type { MessageHandler, OutputBuilder } from './output.ts';
import {
  checkVersionDowngrade,
  extractConfigurations,
  spliceConfigurations,
} from './state/configurations.ts';
import { leaderOf, type RaftState, restartElectionTimer } from './state/state.ts';
import type { NodeId } from './types.ts';

/**
 * A follower hears from its leader: attach the entries, or say where the logs part.
 *
 * The caller has settled the term, so `m.term` equals ours. Only what this very message verified
 * may be committed or acknowledged: our log may go on with entries that the leader never had.
 *
 * @see Raft thesis §3.5 (log matching), §3.8 (why the reply is sworn)
 */
export const onAppendEntries: MessageHandler<'AppendEntries'> = (state, from, m, out) => {
  if (!acceptLeader(state, from, out)) return;
  const { term } = state.hard;
  const rejected = m.prev.index;

  // Whatever is committed here the leader holds as well. Of what the log has let go no more can be
  // said, and to refuse it would send the leader back for ever.
  if (rejected < state.log.base.index) {
    out.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index: state.commit });
    return;
  }
  if (!state.log.has(m.prev)) {
    const hint = state.log.lastNotAfter(m.prev.index, m.prev.term);
    out.send(from, { kind: 'AppendEntriesReply', term, result: 'conflict', rejected, hint });
    return;
  }
  const configurations = extractConfigurations(m.entries);
  if (typeof configurations === 'string')
    return out.reportProtocolError(`node ${from} sent an invalid entry: ${configurations}`);
  const downgrade = checkVersionDowngrade(state, rejected, configurations);
  if (downgrade !== null)
    return out.reportProtocolError(`rejected entries from node ${from}: ${downgrade}`);
  const { epoch, last } = state.log;
  if (!state.log.splice(m.entries, state.commit)) {
    out.reportProtocolError(
      `node ${from} tried to overwrite committed entries after index ${m.prev.index}`,
    );
    return;
  }
  const isReplaced = state.log.epoch !== epoch;
  spliceConfigurations(state, configurations, isReplaced ? rejected + 1 : Number.POSITIVE_INFINITY);
  const index = m.prev.index + m.entries.length;
  trackLeaderClock(state, m.entries, isReplaced ? m.entries.length : index - last.index);
  state.commit = Math.max(state.commit, Math.min(m.commit, index));
  out.send(from, { kind: 'AppendEntriesReply', term, result: 'matched', index });
};

/**
 * The beat of the leader. Its commit names an entry: by Log Matching, who holds that entry holds
 * everything before it as the leader does.
 */
export const onHeartbeat: MessageHandler<'Heartbeat'> = (state, from, m, out) => {
  if (!acceptLeader(state, from, out)) return;
  if (m.commit.index > state.leaderCommit.index) state.leaderCommit = m.commit;
  if (state.log.has(m.commit)) state.commit = Math.max(state.commit, m.commit.index);
  const { term } = state.hard;
  out.send(from, { kind: 'HeartbeatReply', term, round: m.round, last: state.log.last });
};

/** @returns false if `from` cannot be the leader of our term. */
export function acceptLeader(state: RaftState, from: NodeId, out: OutputBuilder): boolean {
  const { role } = state;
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
