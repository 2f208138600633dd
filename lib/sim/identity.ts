import type { Member, NodeId } from '../raft/types.ts';

/** A node ID, or the number of a client connection. Client numbers follow the node IDs. */
export type SimAddress = number;

/** The cluster name in every run. */
export const CLUSTER = 'simulated';

/** Returns the incarnation of a node's disk. It increases by one each time the disk is replaced. */
export function initialIncarnation(id: NodeId, disksBefore = 0): number {
  return id * 100 + disksBefore;
}

/** The first ID of a node that is not an initial member. It is above all client addresses. */
const FIRST_SPARE = 101;

/** The nodes that may be added to the cluster during a run. */
export const SPARES: readonly NodeId[] = [FIRST_SPARE, FIRST_SPARE + 1];

export function isSpare(id: NodeId): boolean {
  return id >= FIRST_SPARE;
}

/** Returns the configuration entry for a node, with its endpoints in the simulated network. */
export function createMember(id: NodeId): Member {
  const endpoint = (port: number): string => `tcp://n${id}:${port}`;
  return { id, peer: endpoint(1), client: endpoint(2), events: endpoint(3), incarnation: null };
}

/** Returns the host of an endpoint in the simulated network. */
export function parseAddress(endpoint: string): NodeId {
  return Number(/^\w+:\/\/n(\d+)/.exec(endpoint)?.[1]);
}
