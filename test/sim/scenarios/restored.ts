/**
 * Clusters with the large terms and revisions of a restore. Their nodes start as if from the backup of
 * an empty database, so all checkers apply.
 */
import { isOfferedId } from '../../../lib/protocol/client/sessions.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { revisionAfterRestore } from '../../../lib/raft/restore.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import { FullCluster } from '../checkers/full-cluster.ts';
import { kvSystem, queueSystem } from '../kv-system.ts';
import { runSimulation } from '../run-seed.ts';
import { generateSeedPlan } from '../seed-cycle.ts';
import { FullSimulation } from '../simulation.ts';
import { ScriptedCluster } from './cluster.ts';
import { startApplication } from './library.ts';
import { expect } from './scenario.ts';

/** Terms pass 2^31 in 2030 and 2^32 in 2037, and revisions pass 2^47 in 2041. */
const RESTORE_YEARS = [2027, 2033, 2050];

/** Returns the lowest revision from which the cluster can continue. */
function markRestored({ plan, nodes, checker }: FullSimulation): number {
  const prng = derivePrng(plan.seed, 'restore');
  const wallMs = Date.UTC(prng.pick(RESTORE_YEARS));
  for (const node of nodes.slice(0, plan.size))
    node.setup = { restoredAt: wallMs + prng.integer(0, 60_000) };
  checker.startAtVersion(NEWEST_VERSION);
  return revisionAfterRestore(wallMs);
}

/** Runs the workloads under random faults. A restore has already enabled the newest version. */
export async function runRestored(seed: number): Promise<void> {
  const plan = generateSeedPlan(seed, { size: 3, connections: 2, without: ['upgrade', 'relic'] });
  const clients = { ...plan.clients, isWatched: true };
  const system = derivePrng(seed, 'system').pick([kvSystem, kvSystem, queueSystem]);
  const sim = new FullSimulation({ ...plan, clients, hasQueueDrills: false }, system);
  const firstRev = markRestored(sim);
  const { violation } = await runSimulation(sim);
  if (violation) throw violation;
  const hasSkipped = sim.committed.some(({ skipsToRev = 0 }) => skipsToRev >= firstRev);
  expect(hasSkipped, `the cluster skips to rev ${firstRev}`);
}

export async function checkRestoredOffers(seed: number): Promise<void> {
  const cluster = new ScriptedCluster(3, { seed });
  const healed = new FullCluster(cluster.sim, cluster.sim.nodes);
  const offers = new Set<number>();
  markRestored(cluster.sim);
  cluster.start(...cluster.ids);
  for (let i = 0; i < 6; i += 1) {
    await healed.waitUntilReady();
    const { client } = startApplication(cluster, i);
    await cluster.complete(client.increment('n'));
    const { offer, term } = await cluster.complete(client.request('status', { withOffer: true }));
    const id = Number(offer);
    expect(
      isOfferedId(id) && !offers.has(id),
      `the leader of term ${term} offers a new ID, not ${offer}`,
    );
    offers.add(id);
    await cluster.complete(client.close());
    if (i % 2 === 1) cluster.restart(healed.leader.id);
  }
  cluster.checkHistory();
}
