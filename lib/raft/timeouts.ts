import { becomeFollower, preCampaign } from './election.ts';
import { heartbeatDueAt } from './heartbeat.ts';
import { lastQuorumContactAt, renewLease } from './leader-lease.ts';
import type { OutputBuilder } from './output.ts';
import { mayCampaign } from './state/configurations.ts';
import { isElectable, type Leader, type RaftState, restartElectionTimer } from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * Handles expired timeouts: a leader steps down if it has lost its quorum or its disk has stalled,
 * and any other node starts a pre-vote when its election timeout expires (thesis §3.4).
 */
export function checkTimeouts(state: RaftState, out: OutputBuilder): void {
  const { role, now } = state;
  if (role.name === 'leader') {
    renewLease(state, role);
    if (now < stepDownDeadline(state, role)) return;
    return becomeFollower(state, state.hard.term, null, out);
  }
  if (now < state.electionDeadline) return;
  const canCampaign = mayCampaign(state) && now < diskStallDeadline(state);
  if (canCampaign && isElectable(state, state.log.last)) return preCampaign(state, out);
  // This node cannot campaign, but it must still forget the leader that has gone silent.
  if (role.name === 'follower') becomeFollower(state, state.hard.term, null, out);
  restartElectionTimer(state);
  if (canCampaign) warnIfStuck(state, out);
}

/** After this many maximum election timeouts without a leader, the cluster needs an operator. */
const STUCK_AFTER_TIMEOUTS = 10;

/**
 * Warns if this node cannot campaign because it lacks a committed entry, and no node that has the
 * entry has become leader for a long time.
 */
function warnIfStuck(
  { role, now, settings, leaderCommit, log }: RaftState,
  out: OutputBuilder,
): void {
  if (role.name !== 'follower') return;
  if (now - role.lastContactAt < STUCK_AFTER_TIMEOUTS * settings.electionMsMax) return;
  out.warnings.push(
    `cannot start an election: entry ${leaderCommit.index} is committed, but this node's log ` +
      `ends at index ${log.last.index}. Start the nodes that have the entry. If they are ` +
      'permanently lost and you accept losing the entries that only they had, restart this node',
  );
}

/** Returns the time at which the next turn must run, even if no input arrives. */
export function nextDeadline(state: RaftState): Millis {
  const { role, transfer } = state;
  const transferDeadline = transfer?.deadline ?? Number.POSITIVE_INFINITY;
  if (role.name !== 'leader') return Math.min(state.electionDeadline, transferDeadline);
  return Math.min(heartbeatDueAt(state, role), stepDownDeadline(state, role), transferDeadline);
}

/**
 * Returns the time at which the leader must step down: when no quorum has replied for the maximum
 * election timeout (check-quorum, thesis §6.2), or when its disk has stalled. In both cases it
 * would only keep clients waiting.
 */
function stepDownDeadline(state: RaftState, leader: Leader): Millis {
  return Math.min(
    lastQuorumContactAt(state, leader) + state.settings.electionMsMax,
    diskStallDeadline(state),
  );
}

/** Returns the time at which the disk counts as stalled, or Infinity if no write is pending. */
function diskStallDeadline(state: RaftState): Millis {
  if (state.unpersistedSince === null) return Number.POSITIVE_INFINITY;
  return state.unpersistedSince + state.settings.diskStallMs;
}
