import { becomeFollower, preCampaign } from './election.ts';
import { beatDueAt } from './heartbeat.ts';
import { lastContactAt, noteContact } from './leader-lease.ts';
import type { Draft } from './output.ts';
import { mayCampaign } from './state/configurations.ts';
import { type Leader, mayLead, type RaftState, restartElectionTimer } from './state/state.ts';
import type { Millis } from './types.ts';

/** Looks at every deadline that does not depend on what a leader has to say. */
export function mindDeadlines(state: RaftState, out: Draft): void {
  const { role, now } = state;
  if (role.name === 'leader') {
    noteContact(state, role);
    if (now < resignationDueAt(state, role)) return;
    return becomeFollower(state, state.hard.term, null, out);
  }
  if (now < state.electionDeadline) return;
  const isAble = mayCampaign(state) && now < stallEndsAt(state);
  if (isAble && mayLead(state, state.log.last)) return preCampaign(state, out);
  // whoever does not stand has lost its leader all the same
  if (role.name === 'follower') becomeFollower(state, state.hard.term, null, out);
  restartElectionTimer(state);
  if (isAble) tellIfStuck(state, out);
}

/** Nobody leads for so many of the longest election timeouts: it does not come right by itself. */
const STUCK_ELECTIONS = 10;

/** This server lacks a committed entry, and those that hold it do not stand either. */
function tellIfStuck({ role, now, settings, heardCommit, log }: RaftState, out: Draft): void {
  if (role.name !== 'follower') return;
  if (now - role.heardAt < STUCK_ELECTIONS * settings.electionMsMax) return;
  out.notices.push(
    `entry ${heardCommit.index} is committed, and this server does not stand for election because its log ends at ${log.last.index}: start the servers that hold it. If they are lost for good, and you accept to lose what they alone hold, restart this one`,
  );
}

/** When the next turn must come even if nothing happens. */
export function nextDeadline(state: RaftState): Millis {
  const { role, transfer } = state;
  const transferEndsAt = transfer?.until ?? Number.POSITIVE_INFINITY;
  if (role.name !== 'leader') return Math.min(state.electionDeadline, transferEndsAt);
  return Math.min(beatDueAt(state, role), resignationDueAt(state, role), transferEndsAt);
}

/**
 * A leader that a quorum has not answered for the longest election timeout stops leading
 * (check-quorum, thesis §6.2), and so does one whose disk has stalled: both could only keep others
 * waiting.
 */
function resignationDueAt(state: RaftState, leader: Leader): Millis {
  return Math.min(lastContactAt(state, leader) + state.settings.electionMsMax, stallEndsAt(state));
}

function stallEndsAt(state: RaftState): Millis {
  if (state.unstoredSince === null) return Number.POSITIVE_INFINITY;
  return state.unstoredSince + state.settings.diskStallMs;
}
