import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { Member, NodeId } from '../../../lib/raft/types.ts';

/** Creates a member with placeholder endpoints. */
export function createMember(id: NodeId): Member {
  const at = (name: string): string => `tcp://${name}${id}:1`;
  return { id, peer: at('p'), client: at('c'), events: at('e'), incarnation: null };
}

export function add(id: NodeId, as: 'voter' | 'learner'): MembershipChange {
  return { kind: 'add', member: createMember(id), as };
}
