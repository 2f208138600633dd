/** Chooses among nodes. These functions are pure, and a `Connection` has all the facts that they read. */

/** A smaller difference between two round trips may only be noise. */
const NEARER_MS = 20;

/** What the client knows about one node. `Connection` describes each field. */
export type NodeFacts = {
  readonly id: number | null;
  readonly up: boolean;
  readonly clusterMatch: 'same' | 'different' | 'unknown' | null;
  readonly isRemoved: boolean;
  readonly isUnresponsive: boolean;
  readonly isRestarting: boolean;
  readonly isSeed: boolean;
  readonly cooldownUntilMs: number;
  readonly term: number;
  readonly distanceMs: number;
};

/** What the client knows about the cluster. */
export type ClusterFacts = {
  readonly leaderId: number | null;
  /** The highest term that a node has reported. */
  readonly term: number;
  readonly seedCount: number;
};

/** Whether the node's own status gave its ID, on the current connection. */
export function isIdentified({ up, clusterMatch }: NodeFacts): boolean {
  return up && clusterMatch === 'same';
}

/** Whether the node is a member that replies. Only such a node gets requests. */
export function isAvailable(node: NodeFacts): boolean {
  return isIdentified(node) && !node.isRemoved && !node.isUnresponsive;
}

/** Returns the best eligible node, the first among equals, or null. It runs for every batch of requests. */
export function chooseNode<Node extends NodeFacts>(
  nodes: Iterable<Node>,
  cluster: ClusterFacts,
  nowMs: number,
  isEligible: (node: Node) => boolean = isAvailable,
): Node | null {
  let best: Node | null = null;
  let bestRank = -1;
  for (const node of nodes) {
    const rank = isEligible(node) ? rankNode(node, cluster, nowMs) : -1;
    if (rank <= bestRank) continue;
    best = node;
    bestRank = rank;
  }
  return best;
}

/** Each criterion outweighs all later ones together. */
function rankNode(node: NodeFacts, cluster: ClusterFacts, nowMs: number): number {
  // A node in an earlier term may be cut off from the others.
  const isDoubtful = node.cooldownUntilMs > nowMs || node.term < cluster.term;
  // A client with a single seed prefers that node, and uses others only while it cannot serve.
  const isPreferred = node.isSeed || cluster.seedCount > 1;
  const isLeader = node.id !== null && node.id === cluster.leaderId;
  return (
    (node.isRestarting ? 0 : 8) + (isDoubtful ? 0 : 4) + (isPreferred ? 2 : 0) + (isLeader ? 1 : 0)
  );
}

/** Like `chooseNode`, for requests that need no leader. It prefers a seed that is clearly nearer. */
export function chooseNearNode<Node extends NodeFacts>(
  nodes: readonly Node[],
  cluster: ClusterFacts,
  nowMs: number,
): Node | null {
  const best = chooseNode(nodes, cluster, nowMs);
  if (best === null) return null;
  const nearer = nodes.filter(
    ({ isSeed, isRestarting, cooldownUntilMs, distanceMs }) =>
      isSeed &&
      !isRestarting &&
      cooldownUntilMs <= nowMs &&
      distanceMs < best.distanceMs - NEARER_MS,
  );
  return chooseNearNode(nearer, cluster, nowMs) ?? best;
}

/** Returns the available nodes of which none is clearly nearer than another. */
export function listNearestNodes<Node extends NodeFacts>(nodes: readonly Node[]): readonly Node[] {
  const usable = nodes.filter((it) => isAvailable(it) && !it.isRestarting);
  const limitMs = Math.min(...usable.map(({ distanceMs }) => distanceMs)) + NEARER_MS;
  return usable.filter(({ distanceMs }) => distanceMs <= limitMs);
}
