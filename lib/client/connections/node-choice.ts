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
  readonly isReady: boolean;
  readonly isHome: boolean;
  readonly cooldownUntilMs: number;
  readonly term: number;
  readonly distanceMs: number;
};

/** What the client knows about the cluster. */
export type ClusterFacts = {
  readonly leaderId: number | null;
  /** The highest term that a node has reported. */
  readonly term: number;
};

/** Whether the node's own status gave its ID, on the current connection. */
export function isIdentified({ up, clusterMatch }: NodeFacts): boolean {
  return up && clusterMatch === 'same';
}

/** Whether the node is a member that replies. Only such a node gets requests. */
export function isAvailable(node: NodeFacts): boolean {
  return isIdentified(node) && !node.isRemoved && !node.isUnresponsive;
}

/** Whether the node can serve requests that need the cluster. Others get them only if no node can. */
export function canServe(node: NodeFacts): boolean {
  return isAvailable(node) && node.isReady && !node.isRestarting;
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
  const isLeader = node.id !== null && node.id === cluster.leaderId;
  return (
    (node.isRestarting ? 0 : 16) +
    (node.isReady ? 8 : 0) +
    (isDoubtful ? 0 : 4) +
    (node.isHome ? 2 : 0) +
    (isLeader ? 1 : 0)
  );
}

/** Like `chooseNode`, for channels. They need no leader, so distance counts before readiness. */
export function chooseNearNode<Node extends NodeFacts>(
  nodes: readonly Node[],
  cluster: ClusterFacts,
  nowMs: number,
): Node | null {
  const usable = nodes.filter(
    (it) => isAvailable(it) && !it.isRestarting && it.cooldownUntilMs <= nowMs,
  );
  const home = usable.find(({ isHome }) => isHome);
  return home ?? chooseNode(usable.length > 0 ? keepNearest(usable) : nodes, cluster, nowMs);
}

/** Returns the nodes that suit a watch: the nearest of those that can serve, or else of those that reply. */
export function listNearestNodes<Node extends NodeFacts>(nodes: readonly Node[]): readonly Node[] {
  const usable = nodes.filter((it) => isAvailable(it) && !it.isRestarting);
  return keepNearest(usable.some(canServe) ? usable.filter(canServe) : usable);
}

function keepNearest<Node extends NodeFacts>(nodes: readonly Node[]): readonly Node[] {
  const limitMs = Math.min(...nodes.map(({ distanceMs }) => distanceMs)) + NEARER_MS;
  return nodes.filter(({ distanceMs }) => distanceMs <= limitMs);
}
