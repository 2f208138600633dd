import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { Member, NodeId } from '../../../lib/raft/types.ts';

/** Creates a member with placeholder endpoints. */
export function createMember(id: NodeId): Member {
  const endpoint = (hostPrefix: string): string => `tcp://${hostPrefix}${id}:1`;
  return {
    id,
    peer: endpoint('p'),
    client: endpoint('c'),
    events: endpoint('e'),
    incarnation: null,
  };
}

export function add(id: NodeId, as: 'voter' | 'learner'): MembershipChange {
  return { kind: 'add', member: createMember(id), as };
}
