import type { AnyMachine } from '../machine/definition.ts';
import type { Rollout } from './machine-system.ts';
import type { Plan } from './plan.ts';
import { derivePrng } from './prng.ts';

/**
 * Deploys versions of a machine as the faults of a run restart its nodes, and so in any order. A node goes
 * from the first code to the corrected one, maybe through one whose `upgrade` is faulty. If the cluster
 * enables the new version too early, a node that cannot apply it crashes.
 */
export function createRollout(
  first: AnyMachine,
  faulty: readonly AnyMachine[],
  corrected: AnyMachine,
): Rollout {
  const stagesByRun = new WeakMap<Plan, Map<number, number>>();
  return {
    first,
    select(plan, node) {
      // A node that joins must run the version in effect, which is up to its operator.
      if (plan.spares.length > 0) return corrected;
      const stages = stagesByRun.get(plan) ?? new Map<number, number>();
      stagesByRun.set(plan, stages);
      const prng = derivePrng(plan.seed, 'rollout', node, stages.get(node) ?? 0);
      const stage = (stages.get(node) ?? -1) + prng.pick([1, 2, 2, 3]);
      stages.set(node, stage);
      return [first, prng.pick(faulty)][stage] ?? corrected;
    },
  };
}
