import { HealedCluster } from '../sim/checkers/healed-cluster.ts';
import { FaultInjector } from '../sim/faults/injector.ts';
import { kvSystem } from '../sim/kv-system.ts';
import { Simulation } from '../sim/simulation.ts';
import { quietPlan } from './cluster.ts';

const KILL_INTERVAL_MS = 1000;

/** Runs only the channel workload, on three nodes that are killed in turn. */
export async function runChannels(seed: number): Promise<Simulation> {
  const actions = [1, 2, 3].map((id) => ({
    at: id * KILL_INTERVAL_MS,
    fault: 'kill' as const,
    whom: { id, leader: false },
    downMs: KILL_INTERVAL_MS / 4,
  }));
  const clients = { perConnection: 0, hasChannels: true };
  const plan = quietPlan(3, { seed, troubleMs: 6 * KILL_INTERVAL_MS, actions, clients });
  const sim = new Simulation(plan, kvSystem);
  try {
    sim.start();
    sim.channels?.start();
    new FaultInjector(sim).start();
    await sim.run(plan.troubleMs);
    await new HealedCluster(sim, sim.nodes).waitUntilReady();
    await sim.channels?.checkLiveness(true);
  } catch (reason) {
    sim.fail(reason);
  }
  return sim;
}
