import type { RaftStatus } from '../../raft/state/status.ts';
import type { ConfigurationAt, NodeId } from '../../raft/types.ts';
import { matchesIncarnation } from './address-book.ts';

/**
 * Returns true if the node's own log proves that the entry that added it was committed. A leader
 * appends a configuration only after the previous one is committed, so a later one is proof too.
 */
export function isAdditionCommitted(
  { configurations, commit }: Pick<RaftStatus, 'configurations' | 'commit'>,
  id: NodeId,
  incarnation: number,
): boolean {
  const isCommitted = (at: ConfigurationAt): boolean =>
    at.index <= commit || at !== configurations.at(-1);
  const listsNode = ({ configuration: { members } }: ConfigurationAt): boolean =>
    members.some((member) => member.id === id && matchesIncarnation(member, incarnation));
  // Older configurations may be from before a removal, after which the node has asked again.
  return configurations.slice(-2).filter(isCommitted).some(listsNode);
}
