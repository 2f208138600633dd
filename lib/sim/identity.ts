import type { Member, NodeId } from '../raft/types.ts';

/** The cluster that all servers of a run belong to. */
export const CLUSTER = 'simulated';

/** Of the disk that a server begins with; one more for each that took its place. */
export function initialIncarnation(id: NodeId, disksBefore = 0): number {
  return id * 100 + disksBefore;
}

/** Servers that the cluster did not begin with are numbered from here: no connection of clients is. */
const FIRST_SPARE = 101;

/** Those that may be added to a cluster. */
export const SPARES: readonly NodeId[] = [FIRST_SPARE, FIRST_SPARE + 1];

/** Whoever begins with a copy of another server's data runs here. */
export const DUPLICATE_ID = FIRST_SPARE + 20;

export function isSpare(id: NodeId): boolean {
  return id >= FIRST_SPARE;
}

/** True for a server that begins with an empty disk, and is added to the cluster. */
export function startsEmpty(id: NodeId): boolean {
  return isSpare(id) && id !== DUPLICATE_ID;
}

/** A server as a configuration names it, where the simulated network finds it. */
export function createMember(id: NodeId): Member {
  const endpoint = (port: number): string => `tcp://n${id}:${port}`;
  return { id, peer: endpoint(1), client: endpoint(2), events: endpoint(3), incarnation: null };
}
