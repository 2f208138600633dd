import { queueSystem } from '../sim/kv-system.ts';
import { runSimulation } from '../sim/run-seed.ts';
import { Simulation } from '../sim/simulation.ts';
import { quietPlan } from './cluster.ts';
import { CheckedKvStateMachine } from './models/checked-state-machine.ts';
import { checkQueueModel } from './models/queue-model-run.ts';

export function checkStoredQueues(seed: number): void {
  checkQueueModel(seed, new CheckedKvStateMachine());
}

/** Applies the log of a run again, because a node stores its rows only after many entries. */
export async function checkStoredLog(seed: number): Promise<void> {
  const features = { hasSessions: true, hasLeases: true, hasTransactions: true };
  const clients = { ...features, perConnection: 3, ttlMs: 300 };
  const sim = new Simulation(quietPlan(1, { seed, troubleMs: 1000, clients }), queueSystem);
  const { violation } = await runSimulation(sim);
  if (violation) throw violation;
  new CheckedKvStateMachine().apply(sim.checker.oracle.log.entries);
}
