import { type ErrorReply, errorReply } from '../../../protocol/client/request.ts';
import { applyChanges, type MembershipChange } from '../../../raft/membership/change.ts';
import { type ClusterSpace, findStuckVoter } from './quorum.ts';

const LEARNER_FULL = errorReply(
  'NOT_READY',
  'cannot promote a learner whose disk is full; free up space on that disk, and retry',
);

/**
 * Returns an error if a membership change would make the cluster depend on a full disk, or null. The
 * core sees only that such a node answers heartbeats. A configuration takes effect when it is
 * appended, so neither a delete nor the reverse change could commit afterwards.
 */
export function checkMembershipChanges(
  cluster: ClusterSpace,
  changes: readonly MembershipChange[],
): ErrorReply | null {
  const { configuration, reports } = cluster;
  const fullLearners = configuration.learners.filter((id) => reports.get(id)?.isFull);
  if (changes.some((it) => it.kind === 'promote' && fullLearners.includes(it.id)))
    return LEARNER_FULL;
  // The core rejects a change that overlaps another or is invalid.
  if (configuration.outgoing.length > 0) return null;
  const next = applyChanges(configuration, changes);
  if ('reason' in next || next.outgoing.length === 0) return null;
  const id = findStuckVoter(cluster, next);
  if (id === null) return null;
  return errorReply(
    'NOT_READY',
    `the new configuration would need node ${id} for a quorum, but that node is behind and its ` +
      `disk is full; free up space on that disk, or remove node ${id} first`,
  );
}
