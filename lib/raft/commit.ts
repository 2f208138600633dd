import { quorumValue } from './membership/quorum.ts';
import { trustedMatch } from './state/progress.ts';
import type { Leader, RaftState } from './state/state.ts';

/**
 * Advances the commit index to the highest entry that a quorum has on disk. The leader counts
 * itself only up to its persisted index, because it writes to disk in parallel with replication
 * (thesis §10.2.1).
 *
 * Only an entry of the current term is committed by counting replicas. An entry of an earlier term
 * can be overwritten even after a majority has stored it, so it is committed indirectly, by a later
 * entry of the current term (thesis §3.6.2, figure 3.7).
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
