/** Sends the raw requests of work queues to a healthy cluster. */
import type { HealedCluster } from '../checkers/healed-cluster.ts';
import { derivePrng } from '../prng.ts';
import { findMissedQueuePoints } from '../queue-coverage.ts';

/** The number of requests that are sent at once, and the pause in which leases can expire. */
const BURST = { requests: 3, pauseMs: 3 };
const BURSTS_PER_ROUND = 100;
const ROUNDS_MAX = 24;

/**
 * Sends random requests until the run has reached every coverage point of work queues. The fault phase
 * alone does not, because it is short and the cluster rejects most of its requests.
 */
export async function completeQueueCoverage(cluster: HealedCluster): Promise<void> {
  const { sim } = cluster;
  for (let round = 0; round < ROUNDS_MAX; round += 1) {
    if (findMissedQueuePoints(sim.clients.operations, sim.committed).length === 0) return;
    await sendQueueRequests(cluster);
  }
}

/** Sends one round of the random workload's requests. */
export async function sendQueueRequests(cluster: HealedCluster): Promise<void> {
  const { sim, healthy, leaderDeadlineMs } = cluster;
  const { clients } = sim;
  const prng = derivePrng(sim.plan.seed, 'queue requests', clients.operations.length);
  for (let i = 0; i < BURSTS_PER_ROUND; i += 1) {
    const { id } = prng.pick(healthy);
    const send = (): number => clients.sendOnce(id, null, leaderDeadlineMs);
    const ids = Array.from({ length: BURST.requests }, send);
    await cluster.run(2 * leaderDeadlineMs, () => !ids.some((it) => clients.isPending(it)));
    await cluster.run(BURST.pauseMs);
  }
  await cluster.waitUntilReady();
}
