import {
  ORIGIN_SCENARIOS,
  type OriginScenario,
  runOriginScenario,
} from '../../../lib/sim/faults/origins.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';
import { generatePlan } from '../../../lib/sim/plan.ts';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { Violation } from '../../../lib/sim/violation.ts';
import type { Detector } from './finding.ts';

const SCENARIOS = Object.keys(ORIGIN_SCENARIOS) as readonly OriginScenario[];

/** Plays the restore and bootstrap scenarios in turn, one per seed. */
export const detectWithOriginScenarios: Detector = async ({ firstSeed, seconds }) => {
  const endMs = cpuUsedMs() + seconds * 1000;
  for (let seed = firstSeed; cpuUsedMs() < endMs; seed += 1) {
    const scenario = SCENARIOS[seed % SCENARIOS.length] as OriginScenario;
    try {
      await runOriginScenario(scenario, generatePlan(seed), kvSystem);
    } catch (error) {
      const kind = error instanceof Violation ? error.kind : 'invariant';
      return { kind, rule: (error as Error).message, seed };
    }
  }
  return null;
};
