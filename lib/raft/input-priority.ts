import type { Input } from './input.ts';
import { reachedByQuorum } from './membership/quorum.ts';
import { heldBy, holdsOwed } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';

/**
 * Whether an input is worth a turn of its own. News that decide nothing by themselves wait for the next
 * input that does: under load that spares every other turn. The next beat or deadline comes in any case, and
 * a turn takes what has waited before it looks at anything else.
 */
export function isUrgent(state: RaftState, input: Input): boolean {
  if (input.kind === 'Stored') return isDiskAwaited(state);
  const { role, hard, transfer } = state;
  if (input.kind !== 'Received' || role.name !== 'leader') return true;
  const isSettled = transfer === null && role.catchUps.length === 0 && role.departing.size === 0;
  return !isSettled || input.message.term !== hard.term || isNewsFromFollower(state, role, input);
}

/**
 * Whether a beat says only that the leader lives. `past` is the last that this server took: if it is
 * repeated, it has been answered.
 */
export function isSignOfLife(
  { role, hard, commit }: RaftState,
  { from, message }: Input<'Received'>,
  past: Input<'Received'> | null,
): boolean {
  if (message.kind !== 'Heartbeat' || past?.message.kind !== 'Heartbeat') return false;
  if (past.from !== from || past.message.round !== message.round) return false;
  if (past.message.term !== message.term || hard.term !== message.term) return false;
  return role.name === 'follower' && role.leader === from && commit >= message.commit.index;
}

/** Whether anything waits for this server's own disk: an election, entries to apply, or a quorum for them. */
function isDiskAwaited({ role, commit, log, configuration, id }: RaftState): boolean {
  if (commit > log.stored) return true;
  if (role.name !== 'leader') return role.name !== 'follower';
  const reached = reachedByQuorum(configuration, (server) =>
    server === id ? log.last.index : heldBy(role.progress.get(server)),
  );
  return reached > commit;
}

/** Whether the word of a follower lets the leader commit, serve or send anything. */
function isNewsFromFollower(
  { commit, log }: RaftState,
  leader: Leader,
  { from, message }: Input<'Received'>,
): boolean {
  const progress = leader.progress.get(from);
  // the log waits for whoever has just got a snapshot
  if (progress?.mode !== 'replicate' || progress.pending > 0) return true;
  if (message.kind === 'AppendEntriesReply') {
    const isOld = message.result === 'matched' && message.index <= commit;
    return !isOld || progress.next <= log.last.index;
  }
  if (message.kind !== 'HeartbeatReply' || message.round > leader.round) return true;
  const isRead = leader.reads.attached !== null || leader.reads.waiting.length > 0;
  const hasAll = progress.match === progress.next - 1 && message.last.index >= progress.match;
  return isRead || !hasAll || !holdsOwed(progress, message.last, log);
}
