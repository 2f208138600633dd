import { derivePrng } from '../prng.ts';
import type { Simulation } from '../simulation.ts';
import { CallWorkload } from '../workloads/calls.ts';
import { InterruptionWorkload } from '../workloads/queues/interruptions.ts';
import { RecipeWorkload } from '../workloads/recipes.ts';
import { ViewWorkload } from '../workloads/views.ts';

/** As large as the values that fill the cluster, so that a handler is rejected when those are. */
const RESULT_BYTES = 60_000;

/**
 * Starts workers and one other workload of the client library, whose promises must hold however full the
 * cluster is. Returns a function that checks that they finish, which needs room.
 */
export function startApplications(sim: Simulation): () => Promise<void> {
  const createOther = derivePrng(sim.plan.seed, 'applications').pick([
    () => new CallWorkload(sim),
    () => new ViewWorkload(sim),
    () => new RecipeWorkload(sim, 'lock'),
  ]);
  const workloads = [createOther(), new InterruptionWorkload(sim, RESULT_BYTES)];
  for (const workload of workloads) workload.start();
  return async () => {
    for (const workload of workloads) await workload.checkLiveness();
  };
}
