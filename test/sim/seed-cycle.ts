import { generatePlan, type Plan, type PlanChanges } from '../../lib/sim/plan.ts';
import { derivePrng } from '../../lib/sim/prng.ts';
import { generateFullSchedule } from './faults/schedule.ts';

/** The client workloads that a plan otherwise omits, or enables at random. */
export type OptionalWorkload =
  | 'hasTransactions'
  | 'hasSessions'
  | 'hasLeases'
  | 'hasPrograms'
  | 'hasChannels'
  | 'hasOrderedCalls'
  | 'isWatched';

/** What a seed is certain to run. */
export type SeedRole = {
  readonly system: 'database' | 'queues' | 'machine';
  readonly workloads?: readonly OptionalWorkload[];
  /** Whether a second cluster runs on small disks afterwards (see small-disks/run.ts). */
  readonly hasSmallDisks?: true;
};

/**
 * The roles of consecutive seeds. Random choices alone can leave a workload out of dozens of seeds
 * in a row, and a short campaign would then pass without having tested it.
 */
const CYCLE: readonly SeedRole[] = [
  { system: 'database', hasSmallDisks: true },
  { system: 'database', workloads: ['hasSessions', 'isWatched', 'hasOrderedCalls'] },
  { system: 'database', workloads: ['hasChannels', 'hasOrderedCalls'] },
  { system: 'queues' },
  { system: 'database', workloads: ['hasPrograms'] },
  { system: 'database', workloads: ['hasTransactions', 'hasLeases', 'hasChannels'] },
  { system: 'queues' },
  { system: 'machine' },
];

export function getSeedRole(seed: number): SeedRole {
  return CYCLE.at(seed % CYCLE.length) as SeedRole;
}

/** Generates the plan of a seed, with the workloads of its role. */
export function generateSeedPlan(seed: number, changes: PlanChanges = {}): Plan {
  const plan = generatePlan(seed, changes, generateFullSchedule);
  const { workloads = [] } = getSeedRole(seed);
  const hasChannels = derivePrng(seed, 'has channels').happens(0.15);
  const enabled = Object.fromEntries(workloads.map((name) => [name, true]));
  return {
    ...plan,
    clients: { ...plan.clients, hasChannels, ...enabled },
  };
}
