import type { Plan } from '../../lib/sim/plan.ts';
import { derivePrng, type Prng } from '../../lib/sim/prng.ts';

/** A plan that has the parameters of the key-value database too. */
export type DatabasePlan = Plan & { readonly database: ReturnType<typeof generateDatabase> };

/** Returns the parameters that a scripted plan has set, or else those of its seed. */
export function readDatabasePlan(plan: Plan): DatabasePlan['database'] {
  return (
    (plan as Partial<DatabasePlan>).database ?? generateDatabase(derivePrng(plan.seed, 'database'))
  );
}

/** Generates limits that are small enough for a short run to reach. */
function generateDatabase(prng: Prng) {
  return {
    /** The number of rarely written keys, besides the few that the clients contend for. */
    coldKeys: prng.pick([0, 60, 60, 300]),
    /** The number of changes that are kept for watches. */
    historyRevs: prng.pick([3, 10, 50]),
    writeBack: {
      rows: prng.pick([4, 4, 16]),
      bytes: 64 * 1024,
      generationBytes: prng.pick([1024, 4096]),
    },
  };
}
