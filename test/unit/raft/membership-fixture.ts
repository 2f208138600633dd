import type { Change } from '../../../lib/raft/membership/change.ts';
import type { Member, NodeId } from '../../../lib/raft/types.ts';

/** Where a server of a simulated cluster would be reached. */
export function memberOf(id: NodeId): Member {
  const at = (name: string): string => `tcp://${name}${id}:1`;
  return { id, peer: at('p'), client: at('c'), events: at('e'), incarnation: null };
}

export function add(id: NodeId, as: 'voter' | 'learner'): Change {
  return { kind: 'add', member: memberOf(id), as };
}
