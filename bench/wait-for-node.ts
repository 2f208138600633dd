import { type RaftmqCluster, READY_TIMEOUT_MS } from '../lib/cli/bench/cluster.ts';

/** Waits until the given node replies to requests, for example after a restart. */
export async function waitForNode(cluster: RaftmqCluster, id: number): Promise<void> {
  const endpoints = cluster.addresses.flatMap((node) => (node.id === id ? node.client : []));
  await using client = cluster.connect({ endpoints, follow: false });
  await Promise.race([client.status({ timeoutMs: READY_TIMEOUT_MS }), cluster.crashed]);
}
