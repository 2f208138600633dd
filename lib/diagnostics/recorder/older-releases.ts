/**
 * Keeps the replay of an earlier release's recording close to what happened, so that it is worth
 * reading. The recorded replies answer what that release sent, and the Raft core knows only today's
 * rules, so the state and the inputs are adjusted before each turn.
 */
import type { Input, Turn } from '../../raft/input.ts';
import { recordHeartbeatSent } from '../../raft/leader-lease.ts';
import { enabledVersion, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import { durableCommitIndex, type Leader, type RaftState } from '../../raft/state/state.ts';
import { step } from '../../raft/step.ts';

export function stepOlder(state: RaftState, recorded: Turn, format: number): Output {
  const { role } = state;
  const turn = format < 8 ? assumeOldestVersion(state, recorded) : recorded;
  if (format < 12) ignoreSlowness(state);
  if (role.name === 'leader') {
    acceptLaterRounds(state, role, turn);
    if (format < 8) assumeWorkingLinks(role, turn);
    // Before format 10, every acknowledgement showed that a learner was ready.
    if (format < 10)
      for (const progress of role.progress.values()) progress.readyIndex = progress.match;
  }
  return format < 4 ? stepFormat3(state, turn) : step(state, turn);
}

/**
 * Earlier releases sent more heartbeats than this one does, and followers replied to them. Treating
 * such a round as sent keeps the later rounds in step with the recorded replies.
 */
function acceptLaterRounds(state: RaftState, leader: Leader, { inputs }: Turn): void {
  for (const input of inputs) {
    const message = input.kind === 'Received' ? input.message : null;
    if (message?.kind !== 'HeartbeatReply' || message.term !== state.hard.term) continue;
    if (message.round <= leader.round) continue;
    leader.round = message.round;
    leader.announcedCommit = durableCommitIndex(state);
    recordHeartbeatSent(state, leader);
  }
}

/** Before format 12, no leader handed over, and no node waited for a slow vote or a congested link. */
function ignoreSlowness(state: RaftState): void {
  state.hardStateSince = null;
  state.missedPing = null;
  if (state.role.name !== 'leader') return;
  state.role.pace.loopLagMs = 0;
  state.role.pace.diskLagMs = 0;
}

/** Before format 8, a leader sent no link checks, so it would step down here for lack of replies. */
function assumeWorkingLinks(leader: Leader, { now }: Turn): void {
  leader.linkCheck = { ...leader.linkCheck, sentAt: now };
  for (const progress of leader.progress.values()) {
    progress.deliveredAt = now;
    progress.bytesInTransit = 0;
  }
}

/**
 * Emulates a rule of the releases before format 8. If a new member had an incarnation but no
 * version, the leader assumed version 1, and rejected the member if a later version was enabled.
 */
function assumeOldestVersion({ configuration }: RaftState, turn: Turn): Turn {
  if (enabledVersion(configuration) === OLDEST_VERSION) return turn;
  const inputs = turn.inputs.map((input): Input => {
    if (input.kind !== 'ReconfigureRequested') return input;
    const changes = input.changes.map((change) =>
      change.kind === 'add' && change.member.incarnation !== null
        ? { ...change, member: { version: OLDEST_VERSION, ...change.member } }
        : change,
    );
    return { ...input, changes };
  });
  return { ...turn, inputs };
}

/**
 * In format 3, the log clock counted from the leader's election, and no clock entry was appended
 * before a transfer. Without this emulation, the replay would create entries that the node never
 * stored.
 */
function stepFormat3(state: RaftState, turn: Turn): Output {
  const { role, clockAt } = state;
  const hasTransferRequest = turn.inputs.some(({ kind }) => kind === 'TransferRequested');
  if (hasTransferRequest && role.name === 'leader') state.clockAt = role.lease.electedAt;
  const output = step(state, turn);
  if (hasTransferRequest) state.clockAt = clockAt;
  if (role.name !== 'leader' && state.role.name === 'leader') state.clockAt = state.now;
  return output;
}
