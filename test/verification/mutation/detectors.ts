import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import { runScenario } from '../../sim/run-scenario.ts';
import { type FullResult, runSeed } from '../../sim/run-seed.ts';
import { findScenarios, SCRIPTED_SUITES } from '../../sim/scenarios/catalog.ts';
import { runOnSmallDisks } from '../../sim/small-disks/run.ts';
import { runRandomSteps } from '../random-steps/run.ts';
import type { Detector } from './finding.ts';

/** One seed in this many, starting with the first, is run twice to check determinism. */
const DETERMINISM_CHECK_EVERY = 10;
/** Runs the full simulation with fault injection, one cluster per seed. */
export const detectWithSimulation = createSeedDetector(async (seed) => {
  const { violation, hash } = await runSeed(seed);
  if (violation || seed % DETERMINISM_CHECK_EVERY !== 1 || hash === (await runSeed(seed)).hash)
    return violation;
  return new Violation('determinism', 'the same seed produced two different runs');
});

/** Scripted scenarios differ little between seeds, so their detectors stop after this many. */
const SCENARIO_SEEDS = 4;

/** Runs only the clusters on small disks. */
export const detectWithSmallDisks = createSeedDetector(
  async (seed) => (await runOnSmallDisks(seed)).violation,
);

/** Runs the bare Raft core with random inputs. */
export const detectWithSteps = createSeedDetector(async (seed) => runRandomSteps(seed));

/** Creates the detector that runs a suite of `npm run simulate`. */
export function createSuiteDetector(suite: string): Detector {
  const scenarios = findScenarios(suite);
  const detect = createSeedDetector(async (seed) => {
    for (const scenario of scenarios) {
      const { violation } = await runScenario(scenario, seed);
      if (violation) return violation;
    }
    return null;
  });
  if (!(suite in SCRIPTED_SUITES)) return detect;
  return ({ firstSeed, seeds }) =>
    detect({ firstSeed, seeds: Math.min(seeds, SCENARIO_SEEDS), seconds: Infinity });
}

/** Creates a detector that runs consecutive seeds until one fails or the CPU time is used up. */
function createSeedDetector(run: (seed: number) => Promise<FullResult['violation']>): Detector {
  return async ({ firstSeed, seeds, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    for (let seed = firstSeed; seed < firstSeed + seeds && cpuUsedMs() < endMs; seed += 1) {
      const violation = await run(seed);
      if (violation) return { kind: violation.kind, rule: violation.message, seed };
    }
    return null;
  };
}
