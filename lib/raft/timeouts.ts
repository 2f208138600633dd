import { becomeFollower, preCampaign } from './election.ts';
import { heartbeatDueAt } from './heartbeat.ts';
import { lastQuorumContactAt, renewLease } from './leader-lease.ts';
import type { OutputBuilder } from './output.ts';
import { mayCampaign } from './state/configurations.ts';
import { isElectable, type Leader, type RaftState, restartElectionTimer } from './state/state.ts';
import type { Millis } from './types.ts';

/** Looks at every deadline that does not depend on what a leader has to say. */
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
  // whoever does not stand has lost its leader all the same
  if (role.name === 'follower') becomeFollower(state, state.hard.term, null, out);
  restartElectionTimer(state);
  if (canCampaign) warnIfStuck(state, out);
}

/** Nobody leads for so many of the longest election timeouts: it does not come right by itself. */
const STUCK_AFTER_TIMEOUTS = 10;

/** This server lacks a committed entry, and those that hold it do not stand either. */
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

/** When the next turn must come even if nothing happens. */
export function nextDeadline(state: RaftState): Millis {
  const { role, transfer } = state;
  const transferDeadline = transfer?.deadline ?? Number.POSITIVE_INFINITY;
  if (role.name !== 'leader') return Math.min(state.electionDeadline, transferDeadline);
  return Math.min(heartbeatDueAt(state, role), stepDownDeadline(state, role), transferDeadline);
}

/**
 * A leader that a quorum has not answered for the longest election timeout stops leading
 * (check-quorum, thesis §6.2), and so does one whose disk has stalled: both could only keep others
 * waiting.
 */
function stepDownDeadline(state: RaftState, leader: Leader): Millis {
  return Math.min(
    lastQuorumContactAt(state, leader) + state.settings.electionMsMax,
    diskStallDeadline(state),
  );
}

function diskStallDeadline(state: RaftState): Millis {
  if (state.unpersistedSince === null) return Number.POSITIVE_INFINITY;
  return state.unpersistedSince + state.settings.diskStallMs;
}
