import { createCounters } from '../../lib/sim/faults/kinds.ts';
import { derivePrng } from '../../lib/sim/prng.ts';
import { toViolation, type Violation } from '../../lib/sim/violation.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS, type CoveragePoint } from './coverage.ts';
import { type FullSimulation, NEW_SIMULATIONS } from './simulation.ts';

/** Any run of this many consecutive seeds includes every scenario once. */
export const SCENARIO_CYCLE = 20;
/** The limit on the rounds of a scenario that has not reached its coverage points. */
const ROUNDS_MAX = 16;

export type CatalogEntry = {
  /** The suite, followed by a number if the suite has several scenarios, as in `links/3`. */
  readonly name: string;
  readonly suite: string;
  readonly title: string;
  readonly run: (seed: number) => unknown;
  /** The scenario continues with further rounds until it has reached these points. */
  readonly reaches: readonly CoveragePoint[];
  /** The minimum number of rounds. */
  readonly rounds: number;
};

export type ScenarioResult = {
  readonly seed: number;
  readonly scenario: CatalogEntry;
  readonly violation: Violation | null;
  /** The fingerprints of all clusters. It is equal for identical runs. */
  readonly hash: string;
  readonly coverage: Readonly<Record<CoveragePoint, number>>;
  /** The cluster that failed, or else the last one. A model has none. */
  readonly sim: FullSimulation | undefined;
};

/**
 * Runs the rounds of a scenario, and stops at the first violation. It observes every simulation that
 * the process creates meanwhile, so scenarios must run one at a time.
 */
export async function runScenario(
  scenario: CatalogEntry,
  seed: number,
  onCreated: (sim: FullSimulation) => void = () => {},
): Promise<ScenarioResult> {
  const { run, reaches, rounds } = scenario;
  const coverage = createCounters(COVERAGE_POINTS);
  // A scenario gets every twentieth seed, which would always select the same few roles and variants.
  const firstSeed = derivePrng(seed, 'scenario').integer(0, 2 ** 30);
  let hash = '';
  for (let round = 1; ; round += 1) {
    const { sims, thrown } = await observe(() => run(firstSeed + round), onCreated);
    for (const { checker, fingerprint } of sims) {
      hash += fingerprint.hash;
      for (const point of COVERAGE_POINT_NAMES) coverage[point] += checker.coverage[point];
    }
    const sim = sims.findLast(({ violation }) => violation) ?? sims.at(-1);
    const violation = sim?.violation ?? thrown;
    const isCovered = round >= ROUNDS_MAX || reaches.every((point) => coverage[point] > 0);
    if (violation || (round >= rounds && isCovered))
      return { seed, scenario, violation, hash, coverage, sim };
  }
}

async function observe(
  run: () => unknown,
  onCreated: (sim: FullSimulation) => void,
): Promise<{ sims: readonly FullSimulation[]; thrown: Violation | null }> {
  const sims: FullSimulation[] = [];
  const listener = (sim: unknown): void => {
    sims.push(sim as FullSimulation);
    onCreated(sim as FullSimulation);
  };
  NEW_SIMULATIONS.subscribe(listener);
  try {
    await run();
    return { sims, thrown: null };
  } catch (reason) {
    return { sims, thrown: toViolation(reason) };
  } finally {
    NEW_SIMULATIONS.unsubscribe(listener);
  }
}
