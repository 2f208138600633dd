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

/** Creates the detector that runs a suite of `raftmq simulate`. */
export function createSuiteDetector(suite: string): Detector {
  const scenarios = findScenarios(suite);
  return async ({ firstSeed, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    const isOver = (seed: number): boolean =>
      suite in SCRIPTED_SUITES ? seed >= firstSeed + SCENARIO_SEEDS : cpuUsedMs() >= endMs;
    for (let seed = firstSeed; !isOver(seed); seed += 1) {
      for (const scenario of scenarios) {
        const { violation } = await runScenario(scenario, seed);
        if (violation) return { kind: violation.kind, rule: violation.message, seed };
      }
    }
    return null;
  };
}

/** Creates a detector that runs consecutive seeds until one fails or the CPU time is used up. */
function createSeedDetector(run: (seed: number) => Promise<FullResult['violation']>): Detector {
  return async ({ firstSeed, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
      const violation = await run(seed);
      if (violation) return { kind: violation.kind, rule: violation.message, seed };
    }
    return null;
  };
}
