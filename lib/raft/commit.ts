import { quorumValue } from './membership/quorum.ts';
import { trustedMatch } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';

/**
 * Commits what a quorum has on disk, this server included once its own disk has it. Only an entry
 * of the leader's own term is committed by counting; what lies before it comes along
 * (thesis §3.6.2).
 */
export function advanceCommit(state: RaftState, leader: Leader): void {
  const { log, configuration, id } = state;
  const quorumIndex = quorumValue(configuration, (node) =>
    node === id ? log.persisted : trustedMatch(leader.progress.get(node)),
  );
  const commit = Math.min(quorumIndex, log.last.index);
  if (commit <= state.commit || log.termAt(commit) !== state.hard.term) return;
  leader.uncommittedBytes -= log.cachedBytes(state.commit + 1, commit);
  state.commit = commit;
}
