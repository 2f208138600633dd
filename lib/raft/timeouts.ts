import { leaderGraceMs, quorumGraceMs } from './busy-peers.ts';
import { becomeFollower, preCampaign } from './election.ts';
import { takeFailoverAttempt } from './failover.ts';
import { heartbeatDueAt } from './heartbeat.ts';
import { lastQuorumContactAt, renewLease } from './leader-lease.ts';
import { allowForLateCheck, replicationDeadline } from './link-check.ts';
import type { OutputBuilder } from './output.ts';
import { checkPace } from './slow-leader.ts';
import { mayCampaign } from './state/configurations.ts';
import {
  diskWaitMs,
  isElectable,
  type Leader,
  type RaftState,
  restartElectionTimer,
} from './state/state.ts';
import type { Millis } from './types.ts';

/**
 * A leader that could not replicate postpones its next campaign by this many maximum election
 * timeouts. It usually has the longest log, so it could otherwise win again and again over links
 * that carry votes but not entries.
 */
const CAMPAIGN_DELAY_TIMEOUTS = 3;

/**
 * Handles expired timeouts: a leader steps down if it can no longer commit, and any other node
 * starts a pre-vote when its election timeout expires (thesis §3.4) or it can fail over early.
 */
export function checkTimeouts(state: RaftState, out: OutputBuilder): void {
  const { role, now } = state;
  if (role.name === 'leader') return checkLeader(state, role, out);
  const isTimedOut = now >= campaignDeadline(state);
  if (!takeFailoverAttempt(state) && !isTimedOut) return;
  const canCampaign = mayCampaign(state) && isDiskReady(state);
  if (canCampaign && isElectable(state, state.log.last)) return preCampaign(state, out);
  if (!isTimedOut) return;
  // This node cannot campaign, but it must still forget the leader that has gone silent.
  if (role.name === 'follower') becomeFollower(state, state.hard.term, null, out);
  restartElectionTimer(state);
  if (canCampaign) warnIfStuck(state, out);
}

function checkLeader(state: RaftState, leader: Leader, out: OutputBuilder): void {
  renewLease(state, leader);
  allowForLateCheck(state, leader);
  if (state.now < stepDownDeadline(state, leader)) return checkPace(state, leader, out);
  const isStalled = state.now >= replicationDeadline(state, leader);
  becomeFollower(state, state.hard.term, null, out);
  if (isStalled) state.electionDeadline += CAMPAIGN_DELAY_TIMEOUTS * state.settings.electionMsMax;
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
  if (role.name !== 'leader')
    return Math.min(campaignDeadline(state), state.failover.campaignAt, transferDeadline);
  return Math.min(heartbeatDueAt(state, role), stepDownDeadline(state, role), transferDeadline);
}

function campaignDeadline(state: RaftState): Millis {
  return state.electionDeadline + leaderGraceMs(state);
}

/**
 * Returns the time at which the leader must step down: when no quorum has replied for the maximum
 * election timeout (check-quorum, thesis §6.2), or when its entries do not reach a quorum. In either
 * case it would only keep clients waiting.
 */
function stepDownDeadline(state: RaftState, leader: Leader): Millis {
  return Math.min(
    lastQuorumContactAt(state, leader) + state.settings.electionMsMax + quorumGraceMs(state),
    replicationDeadline(state, leader),
  );
}

/**
 * Returns false while this node's disk is stalled, or is still storing its part in the last election.
 * A further election would only interrupt that one, and then wait for the same disk.
 */
function isDiskReady(state: RaftState): boolean {
  return state.hardStateSince === null && diskWaitMs(state) < state.settings.diskStallMs;
}
