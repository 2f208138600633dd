import type { Input } from './input.ts';
import { quorumValue } from './membership/quorum.ts';
import { hasAckedEntries, trustedMatch } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';

/**
 * Whether an input is worth a turn of its own. News that decide nothing by themselves wait for the next
 * input that does: under load that spares every other turn. The next beat or deadline comes in any case, and
 * a turn takes what has waited before it looks at anything else.
 */
export function isUrgent(state: RaftState, input: Input): boolean {
  if (input.kind === 'LogPersisted') return isWaitingForDisk(state);
  const { role, hard, transfer } = state;
  if (input.kind !== 'Received' || role.name !== 'leader') return true;
  const isStable = transfer === null && role.catchUps.length === 0 && role.departing.size === 0;
  return !isStable || input.message.term !== hard.term || isActionableReply(state, role, input);
}

/**
 * Whether a beat says only that the leader lives. `past` is the last that this server took: if it is
 * repeated, it has been answered.
 */
export function isRepeatedHeartbeat(
  { role, hard, commit }: RaftState,
  { from, message }: Input<'Received'>,
  previous: Input<'Received'> | null,
): boolean {
  if (message.kind !== 'Heartbeat' || previous?.message.kind !== 'Heartbeat') return false;
  if (previous.from !== from || previous.message.round !== message.round) return false;
  if (previous.message.term !== message.term || hard.term !== message.term) return false;
  return role.name === 'follower' && role.leader === from && commit >= message.commit.index;
}

/** Whether anything waits for this server's own disk: an election, entries to apply, or a quorum for them. */
function isWaitingForDisk({ role, commit, log, configuration, id }: RaftState): boolean {
  if (commit > log.persisted) return true;
  if (role.name !== 'leader') return role.name !== 'follower';
  const quorumIndex = quorumValue(configuration, (node) =>
    node === id ? log.last.index : trustedMatch(role.progress.get(node)),
  );
  return quorumIndex > commit;
}

/** Whether the word of a follower lets the leader commit, serve or send anything. */
function isActionableReply(
  { commit, log }: RaftState,
  leader: Leader,
  { from, message }: Input<'Received'>,
): boolean {
  const progress = leader.progress.get(from);
  // the log waits for whoever has just got a snapshot
  if (progress?.mode !== 'replicate' || progress.pendingSnapshot > 0) return true;
  if (message.kind === 'AppendEntriesReply') {
    const isAlreadyCommitted = message.result === 'matched' && message.index <= commit;
    return !isAlreadyCommitted || progress.next <= log.last.index;
  }
  if (message.kind !== 'HeartbeatReply' || message.round > leader.round) return true;
  const hasPendingReads = leader.reads.inflight !== null || leader.reads.waiting.length > 0;
  const hasAllSent = progress.match === progress.next - 1 && message.last.index >= progress.match;
  return hasPendingReads || !hasAllSent || !hasAckedEntries(progress, message.last, log);
}
